//! Verifies the certificates of servers.
//!
//! The certificate authorities of a source or a Secret apply to its server only, in addition to
//! those of the system. They may also be the self-signed certificate of the server itself.

use std::net::{TcpStream, ToSocketAddrs as _};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, ClientConnection, DigitallySignedStruct, RootCertStore, SignatureScheme};

/// The cryptography of all TLS connections.
#[expect(deprecated, reason = "deprecated for its lack of post-quantum key exchange; kube is built with ring too")]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

/// The TLS configuration with these certificates in PEM, in addition to those of the system.
pub fn config(authorities: Option<&[u8]>) -> Result<ClientConfig, String> {
    let mut roots = system_roots().clone();
    let mut named = Vec::new();
    if let Some(pem) = authorities {
        named = parse(pem)?;
        // Ignores certificates that are not those of an authority. `named` has them in any case.
        roots.add_parsable_certificates(named.iter().cloned());
    }
    if roots.is_empty() {
        return Err("the system has no certificate authorities".to_owned());
    }
    let provider = provider();
    let builder = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), Arc::clone(&provider));
    let by_authority = builder.build().map_err(|error| error.to_string())?;
    let verifier = Arc::new(Verifier { by_authority, named });
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_no_client_auth();
    Ok(config)
}

/// The certificates in `pem`, and those of the system. For programs that read only one file.
pub fn with_system_authorities(pem: &[u8]) -> Result<String, String> {
    let named = parse(pem)?;
    let all = named.iter().chain(system_certificates());
    Ok(all.map(|certificate| pem::encode(&pem::Pem::new("CERTIFICATE", certificate.to_vec()))).collect())
}

fn parse(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    match certificates {
        Ok(certificates) if certificates.is_empty() => Err("no certificate found".to_owned()),
        Ok(certificates) => Ok(certificates),
        Err(error) => Err(format!("not in PEM format: {error}")),
    }
}

/// Connects to a server, and returns why its certificate is invalid. `None`: the certificate is
/// valid, or there is no answer.
pub fn certificate_fault_of(
    host: &str,
    port: u16,
    authorities: Option<&[u8]>,
    limit: Duration,
    setting: &str,
) -> Option<String> {
    let name = ServerName::try_from(host.to_owned()).ok()?;
    let mut connection = ClientConnection::new(Arc::new(config(authorities).ok()?), name).ok()?;
    let mut stream = TcpStream::connect_timeout(&(host, port).to_socket_addrs().ok()?.next()?, limit).ok()?;
    stream.set_read_timeout(Some(limit)).ok()?;
    let error = connection.complete_io(&mut stream).err()?;
    certificate_fault(error.get_ref()?.downcast_ref()?, host, setting)
}

/// A TLS configuration for clients that need one even for `http`. It trusts no server.
pub fn config_without_authorities() -> Result<ClientConfig, String> {
    let builder = ClientConfig::builder_with_provider(provider());
    let builder = builder.with_safe_default_protocol_versions().map_err(|error| error.to_string())?;
    Ok(builder.with_root_certificates(RootCertStore::empty()).with_no_client_auth())
}

/// Why a certificate is invalid. `None`: the error has another cause. `setting` is where to add a
/// certificate authority.
pub(crate) fn certificate_fault(error: &rustls::Error, host: &str, setting: &str) -> Option<String> {
    let rustls::Error::InvalidCertificate(fault) = error else { return None };
    let unknown = || {
        format!(
            "certificate is self-signed or signed by an unknown authority; to trust it, set {setting} to the \
             certificate of the authority"
        )
    };
    Some(match fault {
        CertificateError::Expired => "certificate has expired".to_owned(),
        CertificateError::ExpiredContext { not_after, .. } => {
            format!("certificate has expired on {}", day(*not_after))
        }
        CertificateError::NotValidYet => "certificate is not valid yet; check the clock of this machine".to_owned(),
        CertificateError::NotValidYetContext { not_before, .. } => {
            format!("certificate is not valid before {}; check the clock of this machine", day(*not_before))
        }
        CertificateError::UnknownIssuer => unknown(),
        CertificateError::NotValidForName => format!("certificate is not valid for {host}"),
        CertificateError::NotValidForNameContext { presented, .. } if presented.is_empty() => {
            format!("certificate has no host name, and is not valid for {host}")
        }
        CertificateError::NotValidForNameContext { presented, .. } => {
            // rustls shows a name as `DnsName("git.example")`.
            let names = presented.iter().map(|name| name.split(['(', ')']).nth(1).unwrap_or(name).trim_matches('"'));
            format!("certificate is valid for {}, not for {host}", names.collect::<Vec<_>>().join(", "))
        }
        // `openssl req -x509` creates such certificates.
        CertificateError::Other(other) if other.to_string() == "CaUsedAsEndEntity" => unknown(),
        other => format!("invalid certificate: {other}"),
    })
}

fn system_roots() -> &'static RootCertStore {
    static ROOTS: OnceLock<RootCertStore> = OnceLock::new();
    ROOTS.get_or_init(|| {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(system_certificates().iter().cloned());
        roots
    })
}

fn system_certificates() -> &'static [CertificateDer<'static>] {
    static CERTIFICATES: OnceLock<Vec<CertificateDer<'static>>> = OnceLock::new();
    // Errors are ignored, because the given certificates may be enough.
    CERTIFICATES.get_or_init(|| rustls_native_certs::load_native_certs().certs)
}

#[derive(Debug)]
struct Verifier {
    by_authority: Arc<WebPkiServerVerifier>,
    named: Vec<CertificateDer<'static>>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        shown: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        match self.by_authority.verify_server_cert(shown, intermediates, name, ocsp, now) {
            Err(rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::Other(_)))
                if self.named.contains(shown) =>
            {
                rustls::client::verify_server_name(&ParsedCertificate::try_from(shown)?, name)?;
                Ok(ServerCertVerified::assertion())
            }
            result => result,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.by_authority.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.by_authority.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.by_authority.supported_verify_schemes()
    }
}

fn day(time: UnixTime) -> String {
    let seconds = i64::try_from(time.as_secs()).unwrap_or(i64::MAX);
    jiff::Timestamp::from_second(seconds)
        .map_or_else(|_| "an unknown date".to_owned(), |at| at.strftime("%F").to_string())
}
