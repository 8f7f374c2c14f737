//! Talks to one repository with one login, for one pull. So no token can pass from one pod to another.

use reqwest::header::{ACCEPT, AUTHORIZATION, HeaderValue, RANGE, WWW_AUTHENTICATE};
use reqwest::{Method, Request, Response, StatusCode};
use serde_json::Value;

use super::challenge::{self, Challenge};
use super::endpoints::{Endpoint, Registries, authority};
use super::http::{Clients, RETRY_AFTER_MAX, document, header, retry_after};
use crate::digest::Digest;
use crate::failure::{Cause, Failure};
use crate::interface::Credential;
use crate::manifest::{Blob, Contents, Document, MEDIA_TYPES, NESTING_MAX};
use crate::name::ImageName;
use crate::platform::Machine;

const REDIRECTS_MAX: usize = 10;

/// The repository of an image. A clone starts with the same token, and renews it by itself.
#[derive(Clone)]
pub(crate) struct Repository<'a> {
    clients: &'a Clients,
    registries: &'a Registries,
    endpoint: Endpoint,
    name: &'a ImageName,
    login: Option<&'a Credential>,
    /// The last challenge, and the header Authorization that answers it.
    session: Option<(Challenge, HeaderValue)>,
}

impl<'a> Repository<'a> {
    pub(crate) fn new(
        clients: &'a Clients,
        registries: &'a Registries,
        endpoint: &Endpoint,
        name: &'a ImageName,
        login: Option<&'a Credential>,
    ) -> Self {
        Self {
            clients,
            registries,
            endpoint: endpoint.clone(),
            name,
            login,
            session: None,
        }
    }

    /// The server, and the registry for which it is asked.
    pub(crate) fn origin(&self) -> String {
        format!("{} {}", self.endpoint.authority(), self.name.registry)
    }

    /// The digest that the name stands for, by HEAD, which Docker Hub does not count as a pull. `None` if only GET can tell.
    pub(crate) async fn current_digest(&mut self) -> Result<Option<Digest>, Failure> {
        let response = self
            .request(Method::HEAD, &format!("manifests/{}", self.name.reference), 0)
            .await?;
        if response.status() == StatusCode::TOO_MANY_REQUESTS {
            return Err(self.refusal(response).await);
        }
        let digest = header(&response, "docker-content-digest").filter(|_| response.status().is_success());
        Ok(digest.and_then(|digest| digest.to_owned().try_into().ok()))
    }

    /// The digest that the name stands for, and its image for this machine.
    pub(crate) async fn contents(&mut self) -> Result<(Digest, Contents), Failure> {
        let reference = &self.name.reference;
        let (digest, mut bytes) = if self.name.has_digest() {
            let digest = Digest::try_from(reference.clone()).map_err(Failure::other)?;
            (digest.clone(), self.verified("manifests", &digest).await?)
        } else {
            let bytes = document(self.get(&format!("manifests/{reference}"), 0).await?).await?;
            (Digest::of(&bytes), bytes)
        };
        for _ in 0..NESTING_MAX {
            match Document::parse(&bytes)? {
                Document::Index(index) => {
                    bytes = self
                        .verified("manifests", &Machine::this().choose(&index)?)
                        .await
                        .map_err(|failure| failure.within("the manifest for this node"))?;
                }
                Document::Manifest { config, layers } => {
                    let config = self
                        .verified("blobs", &config)
                        .await
                        .map_err(|failure| failure.within("the configuration"))?;
                    let blobs = layers.into_iter().map(|layer| Blob {
                        digest: Some(layer.digest),
                        size: layer.size,
                    });
                    return Ok((digest, Contents::new(&config, blobs.collect())?));
                }
            }
        }
        Err(Failure::other("the indexes of the image are nested too deeply"))
    }

    async fn verified(&mut self, kind: &str, digest: &Digest) -> Result<Vec<u8>, Failure> {
        let bytes = document(self.get(&format!("{kind}/{digest}"), 0).await?).await?;
        digest.check(&bytes).map_err(|error| {
            Failure::other(format!(
                "{} sent a document with a {error}",
                self.endpoint.authority()
            ))
        })?;
        Ok(bytes)
    }

    /// A successful response. It begins at `offset` only if its status is 206.
    pub(super) async fn get(&mut self, resource: &str, offset: u64) -> Result<Response, Failure> {
        let response = self.request(Method::GET, resource, offset).await?;
        if response.status().is_success() {
            Ok(response)
        } else {
            Err(self.refusal(response).await)
        }
    }

    /// Logs in if the registry asks for it.
    async fn request(&mut self, method: Method, resource: &str, offset: u64) -> Result<Response, Failure> {
        let mut result = self.follow(self.build(&method, resource, offset)).await;
        if let Some(plain) = self.endpoint.fallback.take()
            && result
                .as_ref()
                .is_err_and(|failure| failure.cause == Cause::NoConnection)
        {
            self.endpoint.base = plain;
            result = self.follow(self.build(&method, resource, offset)).await;
        }
        let response = result?;
        let Some(challenge) = self.challenge_in(&response) else {
            return Ok(response);
        };
        // A server to which the registry has redirected gets no login, only a token that anybody can have.
        let is_registry = response.url().origin() == self.endpoint.base.origin();
        let login = self.login.filter(|_| is_registry);
        let Some(authorization) = self.answer(&challenge, &response, login).await? else {
            return Ok(response);
        };
        let mut request = self.build(&method, resource, offset);
        request.headers_mut().insert(AUTHORIZATION, authorization.clone());
        if is_registry {
            self.session = Some((challenge, authorization));
        } else {
            request.url_mut().clone_from(response.url());
        }
        self.follow(request).await
    }

    fn challenge_in(&self, response: &Response) -> Option<Challenge> {
        let previous = self
            .session
            .as_ref()
            .filter(|_| response.url().origin() == self.endpoint.base.origin());
        let previous = previous.map(|(challenge, _)| challenge.clone());
        match response.status() {
            StatusCode::UNAUTHORIZED => {
                let headers = response.headers().get_all(WWW_AUTHENTICATE);
                let offered: Vec<_> = headers.iter().filter_map(|value| value.to_str().ok()).collect();
                Challenge::parse(&offered.join(",")).or(previous)
            }
            // ECR reports an expired token with these.
            StatusCode::BAD_REQUEST | StatusCode::FORBIDDEN => previous,
            _ => None,
        }
    }

    async fn answer(
        &self,
        challenge: &Challenge,
        asked_by: &Response,
        login: Option<&Credential>,
    ) -> Result<Option<HeaderValue>, Failure> {
        let service = match challenge {
            Challenge::Basic => return Ok(login.map(challenge::basic)),
            Challenge::Bearer(service) => service,
        };
        let realm = self.referral(asked_by, &service.realm)?;
        let response = self
            .follow(service.request(realm, &self.endpoint.repository(self.name), login))
            .await
            .map_err(|failure| failure.within("cannot get a token"))?;
        if !response.status().is_success() {
            return Err(self.refusal(response).await);
        }
        let no_token = Failure::other(format!("{} sent no token", authority(response.url())));
        challenge::bearer(&document(response).await?)
            .ok_or(no_token)
            .map(Some)
    }

    fn build(&self, method: &Method, resource: &str, offset: u64) -> Request {
        let mut request = Request::new(method.clone(), self.endpoint.url(self.name, resource));
        let headers = request.headers_mut();
        if resource.starts_with("manifests/") {
            headers.insert(ACCEPT, HeaderValue::from_static(MEDIA_TYPES));
        }
        if offset > 0 {
            headers.insert(
                RANGE,
                format!("bytes={offset}-")
                    .parse()
                    .expect("digits are valid in headers"),
            );
        }
        if let Some((_, authorization)) = &self.session {
            headers.insert(AUTHORIZATION, authorization.clone());
        }
        request
    }

    /// Follows redirects. Another server gets neither the header Authorization nor the body.
    async fn follow(&self, mut request: Request) -> Result<Response, Failure> {
        for redirects in 0..=REDIRECTS_MAX {
            let response = match self.clients.send(&request).await {
                Err(failure) if redirects > 0 => return Err(failure.within("after a redirect")),
                result => result?,
            };
            let Some(location) = header(&response, "location").filter(|_| response.status().is_redirection())
            else {
                return Ok(response);
            };
            let next = self.referral(&response, location)?;
            if next.origin() != request.url().origin() {
                request.headers_mut().remove(AUTHORIZATION);
                *request.body_mut() = None;
            }
            *request.url_mut() = next;
        }
        Err(Failure::other(format!(
            "{} redirects more than {REDIRECTS_MAX} times",
            self.endpoint.authority()
        )))
    }

    fn referral(&self, response: &Response, address: &str) -> Result<url::Url, Failure> {
        let from = response.url();
        let to = from.join(address).map_err(|error| {
            Failure::other(format!("{} refers to an invalid URL: {error}", authority(from)))
        })?;
        self.registries.check_referral(from, &to)?;
        Ok(to)
    }

    /// Whether the registry denies having the image. A rejected login says nothing about the image.
    fn denies_image(&self, response: &Response) -> bool {
        match (response.status().as_u16(), self.login) {
            (404, _) | (401 | 403, None) => true,
            // The token is valid, but not for this repository. Docker Hub answers so if the repository does not exist.
            (401 | 403, Some(_)) => header(response, "www-authenticate")
                .is_some_and(|challenge| challenge.contains("insufficient_scope")),
            _ => false,
        }
    }

    /// Explains an error status. Of the body, only a registry's own error message is shown, since the server may be any service.
    async fn refusal(&self, response: Response) -> Failure {
        let (status, pause) = (response.status(), retry_after(&response));
        let is_absent = self.denies_image(&response);
        let mut message = vec![format!("{} answered {status}", authority(response.url()))];
        let body: Value =
            serde_json::from_slice(&document(response).await.unwrap_or_default()).unwrap_or_default();
        message.extend(
            body["errors"][0]["message"]
                .as_str()
                .map(|text| format!(" ({text:.300})")),
        );
        message.extend(pause.map(|pause| format!(", and asks to wait {} s", pause.as_secs())));
        let cure = match (status.as_u16(), self.login) {
            (401 | 403, Some(_)) => "; check the name of the image, and that the login is valid for it",
            (401 | 403, None) => "; check the name of the image, or add a login to imagePullSecrets",
            (404, _) => "; check the name and the tag of the image",
            (429, _) => "; log in for a higher limit, or use --registry-mirror",
            _ => "",
        };
        let cause = match status.as_u16() {
            // Registries also hide private repositories behind 404.
            400..=404 => Cause::Refused,
            429 | 503 if pause.is_none_or(|pause| pause <= RETRY_AFTER_MAX) => Cause::Throttled,
            _ => Cause::Other,
        };
        Failure {
            is_absent,
            ..Failure::new(cause, message.concat() + cure)
        }
    }
}
