//! Finds the error of the TLS library in a chain of errors. The caller decides what the error means for users.

use std::error::Error;
use std::io;

/// The error of the TLS library that has caused `error`, or `None` if TLS is not the cause.
pub fn tls_error<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a rustls::Error> {
    // `io::Error::source` skips the wrapped error.
    if let Some(wrapper) = error.downcast_ref::<io::Error>() {
        return tls_error(wrapper.get_ref()?);
    }
    error
        .downcast_ref::<rustls::Error>()
        .or_else(|| tls_error(error.source()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, thiserror::Error)]
    #[error("cannot connect")]
    struct ConnectError(#[source] io::Error);

    #[test]
    fn a_tls_error_is_found_by_its_type_below_sources_and_io_errors() {
        let cause = rustls::Error::NoCertificatesPresented;
        // tokio-rustls and hyper-rustls each wrap the error once.
        let wrapped = ConnectError(io::Error::other(io::Error::other(cause.clone())));
        assert_eq!(tls_error(&wrapped), Some(&cause));
        assert_eq!(tls_error(&io::Error::other(cause.to_string())), None);
    }
}
