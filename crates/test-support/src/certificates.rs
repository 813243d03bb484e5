//! Valid and invalid certificates for the HTTPS servers of the tests.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair, date_time_ymd};
use rustls::ServerConfig;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::process;

/// The certificate of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shown {
    /// Valid: signed by the test CA through an intermediate CA.
    Good,
    /// Valid, except that it has expired.
    Expired,
    /// Valid, except that it is for another host.
    OtherHost,
    /// Self-signed, like the ones of `openssl req -x509`.
    SelfSigned,
}

#[expect(deprecated, reason = "Serin is built with ring")]
fn provider() -> CryptoProvider {
    ring::default_provider()
}

/// Lets HTTP clients use TLS. Later calls have no effect.
pub fn install_provider() {
    let _already = provider().install_default();
}

/// A file with the certificate of the test CA.
pub fn authority_file() -> PathBuf {
    write(&authority().pem)
}

/// A file with these certificates.
pub fn write(pem: &str) -> PathBuf {
    let file = process::scratch("certificates").join("ca.crt");
    std::fs::write(&file, pem).expect("a certificate");
    file
}

/// The TLS configuration of a server, and its certificate in PEM.
pub(crate) fn server(shown: Shown) -> (Arc<ServerConfig>, String) {
    let key = KeyPair::generate().expect("a key");
    let host = if shown == Shown::OtherHost { "git.example" } else { "127.0.0.1" };
    let mut params = CertificateParams::new(vec![host.to_owned()]).expect("a host");
    let (certificate, chain) = match shown {
        Shown::SelfSigned => {
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            (params.self_signed(&key).expect("a certificate"), None)
        }
        _ => {
            if shown == Shown::Expired {
                (params.not_before, params.not_after) = (date_time_ymd(2001, 1, 1), date_time_ymd(2002, 2, 3));
            }
            let authority = authority();
            let signed = params.signed_by(&key, &authority.intermediate).expect("a certificate");
            (signed, Some(authority.intermediate_der.clone()))
        }
    };
    let pem = certificate.pem();
    let chain: Vec<CertificateDer<'static>> = [Some(certificate.der().clone()), chain].into_iter().flatten().collect();
    let key = PrivateKeyDer::try_from(key.serialize_der()).expect("a key");
    let config = ServerConfig::builder_with_provider(Arc::new(provider()))
        .with_safe_default_protocol_versions()
        .expect("versions")
        .with_no_client_auth()
        .with_single_cert(chain, key)
        .expect("a certificate and its key");
    (Arc::new(config), pem)
}

struct Authority {
    pem: String,
    intermediate: Issuer<'static, KeyPair>,
    intermediate_der: CertificateDer<'static>,
}

fn authority() -> &'static Authority {
    static AUTHORITY: OnceLock<Authority> = OnceLock::new();
    AUTHORITY.get_or_init(|| {
        let params = |name: &str| {
            let mut params = CertificateParams::new(Vec::new()).expect("no hosts");
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            params.distinguished_name.push(rcgen::DnType::CommonName, name);
            params
        };
        let (root_key, key) = (KeyPair::generate().expect("a key"), KeyPair::generate().expect("a key"));
        let root = params("authority of the tests");
        let pem = root.self_signed(&root_key).expect("a certificate").pem();
        let root = Issuer::new(root, root_key);
        let between = params("intermediate of the tests");
        let signed = between.signed_by(&key, &root).expect("a certificate");
        Authority { pem, intermediate_der: signed.der().clone(), intermediate: Issuer::new(between, key) }
    })
}
