//! The errors of connections, and the conversions to and from those of `object_store`. The kind of an error tells the
//! archive whether to retry.

use std::{
    error::Error,
    fmt::Display,
    io::{self, ErrorKind},
    iter::successors,
};

use object_store::client::{HttpError, HttpErrorKind};
use quorate_cluster_config::Address;
use quorate_protocol::tls::TlsError;

/// The length to which an error is shortened, in characters.
const ERROR_CHARS_MAX: usize = 600;

pub(crate) fn unreachable(kind: ErrorKind, address: &Address, why: impl Display) -> io::Error {
    io::Error::new(kind, format!("cannot connect to {address}: {why}; check the address and the network"))
}

pub(crate) fn broken(address: &Address, why: &dyn Error) -> io::Error {
    let why = why.source().unwrap_or(why);
    io::Error::new(ErrorKind::ConnectionReset, format!("the connection to {address} has failed: {why}"))
}

/// Replaces the advice of a [`TlsError`], which is about nodes.
pub(crate) fn of_handshake(address: &Address, error: io::Error) -> io::Error {
    let why = match error.downcast::<TlsError>() {
        Err(error) => return broken(address, &error),
        Ok(TlsError::Untrusted(why)) => {
            format!("its certificate is not trusted: {}", why.split(';').next().unwrap_or_default())
        }
        Ok(TlsError::CaFile { path, why }) => format!("{} cannot be used: {why}", path.display()),
        Ok(TlsError::NotTls) => "it does not use TLS".to_owned(),
        Ok(TlsError::NoCertificate) => "it has rejected the TLS handshake".to_owned(),
        Ok(other) => other.to_string(),
    };
    io::Error::other(format!("cannot connect to {address}: {why}; check archive.endpoint and archive.ca_file"))
}

/// Passes an error through `object_store`, to [`extract`].
pub(crate) fn wrap(error: io::Error) -> HttpError {
    HttpError::new(HttpErrorKind::Unknown, error)
}

/// Returns the wrapped error, or else that of `object_store`, as one line.
pub(crate) fn extract(error: object_store::Error) -> io::Error {
    let wrapped = successors(error.source(), |&cause| cause.source())
        .find_map(|cause| cause.downcast_ref::<HttpError>()?.source()?.downcast_ref::<io::Error>());
    let (kind, text) = match (wrapped, &error) {
        (Some(wrapped), _) => (wrapped.kind(), wrapped.to_string()),
        (None, object_store::Error::Unauthenticated { path, source }) => {
            (ErrorKind::PermissionDenied, format!("cannot use the credentials file {path}: {source}"))
        }
        (None, _) => (ErrorKind::Other, error.to_string()),
    };
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    io::Error::new(kind, line.chars().filter(|letter| !letter.is_control()).take(ERROR_CHARS_MAX).collect::<String>())
}
