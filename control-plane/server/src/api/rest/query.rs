//! The query parameters of a request.

use std::str::FromStr;

use bosun_core::refusal::Refusal;
use bytes::Bytes;
use percent_encoding::percent_decode_str;

use super::responses::RestError;

/// The parameters by name. Unknown ones are ignored, as in Kubernetes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Query {
    /// Names and values as text.
    parameters: Vec<(String, String)>,
    /// The query as the client sent it.
    raw: String,
}

impl Query {
    /// Parses the query of a URI.
    pub(crate) fn parse(text: Option<&str>) -> Self {
        let raw = text.unwrap_or_default().to_owned();
        let parameters = form_urlencoded::parse(raw.as_bytes()).into_owned().collect();
        Self { parameters, raw }
    }

    /// The value of a parameter; empty when it is absent.
    pub(crate) fn text(&self, name: &str) -> &str {
        let found = self.parameters.iter().find(|(known, _)| known == name);
        found.map_or("", |(_, value)| value)
    }

    /// All values of a parameter.
    pub(crate) fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        let found = self.parameters.iter().filter(move |(known, _)| known == name);
        found.map(|(_, value)| value.as_str())
    }

    /// All values of a parameter as bytes. The other functions return text, with U+FFFD in place of bytes that are not
    /// valid UTF-8.
    pub(crate) fn bytes(&self, name: &str) -> Vec<Bytes> {
        let pairs = self.raw.split('&').filter(|pair| !pair.is_empty());
        let pairs = pairs.map(|pair| pair.split_once('=').unwrap_or((pair, "")));
        let decode = |text: &str| percent_decode_str(&text.replace('+', " ")).collect::<Vec<u8>>();
        pairs
            .filter(|(known, _)| decode(known) == name.as_bytes())
            .map(|(_, value)| decode(value).into())
            .collect()
    }

    /// A boolean parameter; false when it is absent. Source: Kubernetes' parsing of booleans.
    pub(crate) fn flag(&self, name: &str) -> bool {
        self.optional_flag(name).unwrap_or(false)
    }

    /// A boolean parameter, or `None` when it is absent.
    pub(crate) fn optional_flag(&self, name: &str) -> Option<bool> {
        let (_, value) = self.parameters.iter().find(|(known, _)| known == name)?;
        Some(!matches!(value.to_ascii_lowercase().as_str(), "false" | "0"))
    }

    /// A numeric parameter.
    pub(crate) fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>, Refusal> {
        let text = self.text(name);
        if text.is_empty() {
            return Ok(None);
        }
        text.parse().map(Some).map_err(|_| {
            Refusal::BadRequest(format!("{name}: \"{text}\" is not a whole number in its range"))
        })
    }

    /// Whether the request is a dry run: everything happens except storing the result.
    pub(crate) fn dry_run(&self) -> Result<bool, RestError> {
        match self.text("dryRun") {
            "" => Ok(false),
            "All" => Ok(true),
            other => Err(RestError::invalid_parameter(
                "dryRun",
                &format!("{other:?} is not supported; use All"),
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_are_read_leniently_where_clients_are_careless_and_strictly_where_a_slip_would_mislead() {
        let query = Query::parse(Some(
            "&limit=5&watch=1&follow&previous=False&labelSelector=a%3Db+c&x=y=z",
        ));
        assert_eq!(query.number::<u32>("limit"), Ok(Some(5)));
        assert_eq!(query.number::<u32>("missing"), Ok(None));
        assert!(query.number::<u32>("labelSelector").is_err());
        assert!(
            query.flag("watch") && query.flag("follow") && !query.flag("previous") && !query.flag("missing")
        );
        assert_eq!((query.text("labelSelector"), query.text("x")), ("a=b c", "y=z"));
        let query = Query::parse(Some("command=a+b&x=1&command=%70%e4%2B&command"));
        assert_eq!(query.bytes("command"), [&b"a b"[..], b"p\xe4+", b""]);
        assert_eq!(Query::parse(None).dry_run().ok(), Some(false));
        assert_eq!(Query::parse(Some("dryRun=All")).dry_run().ok(), Some(true));
        assert!(Query::parse(Some("dryRun=Some")).dry_run().is_err());
    }
}
