//! Which addresses a template may name.
//!
//! Link-local addresses are those of the node. On most clouds, a metadata service at such an
//! address gives the credentials of the node to anybody who asks.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use reqwest::Url;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};

/// Metadata services with other addresses than link-local ones: those of Alibaba Cloud, Azure,
/// Google Cloud and Oracle Cloud.
const METADATA_SERVICES: [IpAddr; 4] = [
    IpAddr::V4(Ipv4Addr::new(100, 100, 100, 200)),
    IpAddr::V4(Ipv4Addr::new(168, 63, 129, 16)),
    IpAddr::V6(Ipv6Addr::new(0xfd20, 0xce, 0, 0, 0, 0, 0, 0x254)),
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0xc1, 0, 0, 0, 0, 0xa9fe, 0xa9fe)),
];

/// Whether requests may go to link-local addresses and to the metadata services of clouds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetadataServices {
    /// They are refused.
    Refused,
    /// They are allowed.
    Allowed,
}

impl MetadataServices {
    /// Refuses a URL with such an IP address as its host. [`FilteredDns`] refuses host names.
    pub(super) fn check(self, url: &Url) -> Result<(), String> {
        let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
        match host.parse() {
            Ok(address) if self.refuses(address) => Err(refusal(host)),
            _ => Ok(()),
        }
    }

    fn refuses(self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        let is_link_local = match address {
            IpAddr::V4(address) => address.is_link_local(),
            // AWS has several services in `fd00:ec2::/32`.
            IpAddr::V6(address) => address.is_unicast_link_local() || address.segments()[..2] == [0xfd00, 0xec2],
        };
        self == Self::Refused && (is_link_local || METADATA_SERVICES.contains(&address))
    }
}

fn refusal(host: &str) -> String {
    format!("{host} is a link-local address or a metadata service, which templates must not use")
}

/// Resolves host names, but not to refused addresses. With a proxy, the proxy resolves the names.
pub(super) struct FilteredDns {
    pub(super) metadata_services: MetadataServices,
    pub(super) dns: Arc<dyn Resolve>,
}

impl Resolve for FilteredDns {
    fn resolve(&self, name: Name) -> Resolving {
        let (services, host) = (self.metadata_services, name.as_str().to_owned());
        let found = self.dns.resolve(name);
        Box::pin(async move {
            let allowed: Vec<SocketAddr> = found.await?.filter(|address| !services.refuses(address.ip())).collect();
            if allowed.is_empty() {
                return Err(refusal(&host).into());
            }
            Ok(Box::new(allowed.into_iter()) as Addrs)
        })
    }
}

/// The resolver of the system.
pub(super) struct SystemDns;

impl Resolve for SystemDns {
    fn resolve(&self, name: Name) -> Resolving {
        Box::pin(async move {
            let found: io::Result<Vec<SocketAddr>> =
                tokio::net::lookup_host((name.as_str(), 0)).await.map(Iterator::collect);
            Ok(Box::new(found?.into_iter()) as Addrs)
        })
    }
}
