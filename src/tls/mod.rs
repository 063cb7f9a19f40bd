//! Mutual TLS: who may connect to a node, and as whom.
//!
//! ```text
//! a node or a tool connects   both ends show a certificate that an authority of `--tls-ca` has signed; TLS 1.3, HTTP/1.1
//! the client                  the certificate must be for the address that it has dialled
//! the server                  a request of the protocols that says `from: HOST:PORT` needs a certificate for that node
//! a file changes              links give way to new ones that use it; a broken file is logged, and the previous one stays in use
//! the certificate expires     the log, the load and the metrics say so beforehand; open connections carry nothing more, as when
//!                             its authority is removed
//! ```
//!
//! **What a certificate is for.** Without `--tls-uri`, it is for the hosts that it names, as IP addresses or as DNS names: for each
//! node on such a host, at any port. With `--tls-uri spiffe://kitchen/{host}/{port}`, it is for the node whose URI it has. A pattern
//! without `{host}` and `{port}` is the same URI for all nodes.
//!
//! **Tools and readers** have a URI with the segment `chinwag-tool` or `chinwag-reader` in its path. The role is in the certificate and not
//! in the settings of nodes, so that no node gives more rights because it lacks an option.
//!
//! **One certificate for several nodes** (a wildcard such as `*.kitchen.example`, or one URI) admits its holders as members and does not
//! tell them apart, so each of them can speak as any of these nodes.
//!
//! The server of actix-web can neither reload certificates nor keep stalled clients from using up its handshakes. The node's server is
//! therefore assembled from the same parts, in `http/listen.rs`.

mod accept;
mod certificate;
mod connect;
mod current;
mod files;
mod peer;
mod tickets;

pub(crate) use self::{accept::Handshakes, current::Tls};
pub use files::{TlsError, TlsFiles};
