//! The codes by which a program tells errors of one kind apart.

/// What exactly has failed, where the [kind](super::ErrorKind) does not say enough. The code is in the error's cause, so it crosses the
/// wire, and no program has to read the message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorCode {
    /// The host has refused the connection.
    ConnectionRefused,
    /// Only one end of the connection uses TLS.
    TlsMismatch,
    /// One end of the connection does not accept the other's certificate.
    BadCertificate,
    /// The caller has a secret, and the other end has none or is no node.
    NoSecret,
    /// The two ends belong to different users of one machine, or nobody knows whether they do.
    OtherUser,
    /// A proxy has forwarded the request to a node that its owner has not opened.
    Forwarded,
    /// Another node has the address, and not the name that the request states.
    Misdirected,
    /// The two ends speak different versions of the protocol.
    OtherVersion,
    /// The node's cluster has another name.
    OtherClusterName,
    /// The clock of a newcomer is too far ahead.
    ClockAhead,
    /// A newcomer does not answer at the address that it states.
    NoCallBack,
    /// The key does not run, and the message may not start it.
    KeyNotRunning,
    /// No member is known to host the keys of that name.
    NoKeyHost,
    /// The key could not start: its constructor has failed, or no host can read its state.
    KeyNotStarted,
}

impl ErrorCode {
    /// Returns the code as it is on the wire.
    pub const fn name(self) -> &'static str {
        match self {
            ErrorCode::ConnectionRefused => "ECONNREFUSED",
            ErrorCode::TlsMismatch => "TLS_MISMATCH",
            ErrorCode::BadCertificate => "BAD_CERTIFICATE",
            ErrorCode::NoSecret => "NO_SECRET",
            ErrorCode::OtherUser => "OTHER_USER",
            ErrorCode::Forwarded => "FORWARDED",
            ErrorCode::Misdirected => "MISDIRECTED",
            ErrorCode::OtherVersion => "OTHER_VERSION",
            ErrorCode::OtherClusterName => "OTHER_CLUSTER_NAME",
            ErrorCode::ClockAhead => "CLOCK_AHEAD",
            ErrorCode::NoCallBack => "NO_CALL_BACK",
            ErrorCode::KeyNotRunning => "KEY_NOT_RUNNING",
            ErrorCode::NoKeyHost => "NO_KEY_HOST",
            ErrorCode::KeyNotStarted => "KEY_NOT_STARTED",
        }
    }
}
