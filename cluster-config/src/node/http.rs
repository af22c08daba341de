//! Settings for browser access to a node.

use serde::{Deserialize, Serialize};

use crate::text::{host_names, web_origins};
use crate::{HostName, WebOrigin};

/// The host names and origins that browsers may use to access the node. Other HTTP clients are not affected.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct HttpConfig {
    /// Additional host names by which browsers reach the node, such as that of a reverse proxy, without ports and
    /// separated by commas: `log.example.com`. Browser requests for other names are rejected, because any web page can
    /// point its own name at the address of a node (DNS rebinding). The node always accepts its IP addresses,
    /// `localhost`, its advertised names and `tls.names`. Default: none.
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "host_names::deserialize")]
    pub hosts: Vec<HostName>,
    /// The origins of web pages that may access the node (CORS), separated by commas:
    /// `https://shop.example,http://localhost:8080`. Default: only the node's own pages.
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "web_origins::deserialize")]
    pub cors_origins: Vec<WebOrigin>,
}
