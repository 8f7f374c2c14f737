//! Passes the archives of loaded images from a client to a node, and between nodes. The leader stores none of their bytes.

use bosun_core::kinds::{Rules, image_copies, loaded_image, node};
use bosun_core::refusal::Refusal;
use bosun_core::state::{Snapshot, Write};
use bosun_host::Host;
use bosun_proto::api::dialogue_input::Input;
use bosun_proto::api::dialogue_output::Output;
use bosun_proto::api::{DialogueInput, UploadImageRequest};
use bosun_proto::core_v1::{Namespace, Node};
use bosun_proto::images::{UPLOAD_WARNING, copies, image_of, loaded_key};
use bosun_proto::images_v1::{LoadedImage, LoadedImageSpec};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::node::node_images_server::NodeImages;
use bosun_proto::node::session_event::Event;
use bosun_proto::node::{ArchiveChunk, FetchArchiveRequest, ImageReport, ImageReportResponse, OpenArchive};
use bosun_proto::{Key, Kind, Object, Resource};
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, stream};
use tonic::{Request, Response, Status};

use super::wanted_images::SentImages;
use super::{AgentRequests, NodeAgentsService, Rendezvous, receive, report};
use crate::refusals::status_of;
use crate::replica::Replica;

/// The most names of images in one archive.
const NAMES_MAX: usize = 100;

type Messages<T> = BoxStream<'static, Result<T, Status>>;

/// The transfers of this server. Cheap to clone.
#[derive(Clone)]
pub(crate) struct ImageTransfers {
    replica: Replica,
    agents: AgentRequests,
    rendezvous: Rendezvous,
    host: Host,
}

impl ImageTransfers {
    pub(crate) fn new(service: &NodeAgentsService) -> Self {
        Self {
            replica: service.replica.clone(),
            agents: service.requests.clone(),
            rendezvous: service.rendezvous.clone(),
            host: service.host.clone(),
        }
    }

    /// Brings an archive to a random node, and returns the objects for its images.
    pub(crate) async fn upload(
        &self,
        first: UploadImageRequest,
        rest: Messages<UploadImageRequest>,
    ) -> Result<Vec<LoadedImage>, Status> {
        let node = self.receiver(&first).map_err(status_of)?;
        let spec = LoadedImageSpec {
            sha256: first.sha256.clone(),
            size_bytes: first.size_bytes,
            uploaded_to: node.clone(),
            upload_id: self.host.entropy.uuid().to_string(),
        };
        let namespace = first.namespace.clone();
        let open = OpenArchive {
            image: first.image.clone(),
            accepts_warnings: true,
            ..open_archive(&namespace, &spec)
        };
        let input = stream::iter([Ok(first)])
            .chain(rest)
            .map_ok(|part| DialogueInput {
                input: Some(Input::Data(part.data)),
            });
        // Another attempt may get another node.
        let retry = |problem| status_of(Refusal::Unavailable(problem));
        let mut output = self.open(&node, open, input.boxed()).await.map_err(retry)?;
        let mut images = Vec::new();
        let mut warning = None;
        while images.len() <= NAMES_MAX {
            match output.try_next().await? {
                Some(Output::Data(name)) => {
                    let key = loaded_key(&namespace, &String::from_utf8_lossy(&name));
                    images.push(new_image(&key, &spec, warning.take()).map_err(status_of)?);
                }
                Some(Output::Stderr(text)) => warning = Some(String::from_utf8_lossy(&text).into_owned()),
                Some(Output::ExitCode(0)) => return Ok(images),
                Some(Output::ExitCode(_) | Output::End(_)) | None => {
                    return Err(retry(format!("node {node} was lost during the upload")));
                }
            }
        }
        let problem = format!("the archive has more than {NAMES_MAX} names of images: save fewer at once");
        Err(status_of(Refusal::BadRequest(problem)))
    }

    /// Checks the first message of an upload, and chooses its node.
    fn receiver(&self, first: &UploadImageRequest) -> Result<String, Refusal> {
        let is_digit = |byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
        if first.sha256.len() != 64 || !first.sha256.bytes().all(is_digit) {
            return Err(Refusal::BadField(
                "sha256",
                "must be 64 lower-case hexadecimal digits".into(),
            ));
        }
        if first.size_bytes < 1 {
            return Err(Refusal::BadField("size_bytes", "must be at least 1".into()));
        }
        let snapshot = self.replica.snapshot();
        if snapshot.find::<Namespace>("", &first.namespace).is_none() {
            return Err(Refusal::NotFound(Key::new(Kind::Namespace, "", &first.namespace)));
        }
        let offers = snapshot.node_offers();
        let usable = offers
            .filter(|(_, offer)| node::has_builtin_images(&offer.node) && node::accepts_pods(&offer.node));
        let chosen = usable.max_by_key(|(_, offer)| (offer.is_open, self.host.entropy.next_u64()));
        let problem = "no node can take the image: that needs a node with --runtime mixed or builtin that is ready and not cordoned";
        chosen
            .map(|(name, _)| name.to_string())
            .ok_or_else(|| Refusal::BadRequest(problem.into()))
    }

    /// The archive that a node asks for, and the nodes that may have it, the likeliest first.
    fn sources(&self, request: &FetchArchiveRequest) -> Result<(LoadedImageSpec, Vec<String>), Status> {
        let snapshot = self.replica.snapshot();
        let key = Key::new(Kind::LoadedImage, &request.namespace, &request.name);
        let wanted = SentImages::default()
            .all(&snapshot, &request.node_name)
            .unwrap_or_default();
        let image = wanted.loaded.iter().find(|image| image.key() == key);
        let spec = image
            .map(loaded_image::spec)
            .filter(|spec| spec.sha256 == request.sha256);
        let (Some(spec), Some(stored)) = (spec, snapshot.get(&key)) else {
            return Err(Status::permission_denied("the node does not need this archive"));
        };
        let mut others = copies(stored).to_vec();
        others.retain(|copy| copy.node != request.node_name && is_ready(&snapshot, &copy.node));
        others.sort_by_cached_key(|copy| (!copy.present, self.host.entropy.next_u64()));
        Ok((spec.clone(), others.into_iter().map(|copy| copy.node).collect()))
    }

    /// Connects to the agent of a node. Its output ends early if the node dies, which its connection would show much later.
    async fn open(
        &self,
        node: &str,
        open: OpenArchive,
        input: Messages<DialogueInput>,
    ) -> Result<Messages<Output>, String> {
        let (relay_id, waiting) = self.rendezvous.wait_for_agent(node, input);
        let request = Event::OpenArchive(OpenArchive { relay_id, ..open });
        if !self.agents.send_to(node, request).await {
            return Err(format!("node {node} is not connected"));
        }
        let (mut snapshots, name) = (self.replica.subscribe(), node.to_owned());
        let mut died =
            Box::pin(async move { drop(snapshots.wait_for(|snapshot| !is_ready(snapshot, &name)).await) });
        let output = tokio::select! {
            opened = waiting.opened() => opened.map_err(|refusal| format!("node {node}: {refusal}"))?,
            () = &mut died => return Err(format!("node {node} is not ready")),
        };
        let output = output.try_filter_map(|message| std::future::ready(Ok(message.output)));
        Ok(output.take_until(died).boxed())
    }
}

#[tonic::async_trait]
impl NodeImages for ImageTransfers {
    type FetchStream = Messages<ArchiveChunk>;

    async fn fetch(
        &self,
        request: Request<FetchArchiveRequest>,
    ) -> Result<Response<Self::FetchStream>, Status> {
        let (_, request) = receive(request, &self.replica)?;
        let (spec, sources) = self.sources(&request)?;
        let open = OpenArchive {
            send_from: Some(request.offset),
            ..open_archive(&request.namespace, &spec)
        };
        let mut first_problem = None;
        for node in sources {
            match self.open(&node, open.clone(), stream::pending().boxed()).await {
                Ok(output) => {
                    let chunks = output.map_ok(|output| match output {
                        Output::Data(data) => ArchiveChunk { data },
                        Output::Stderr(_) | Output::End(_) | Output::ExitCode(_) => ArchiveChunk::default(),
                    });
                    return Ok(Response::new(chunks.boxed()));
                }
                Err(problem) => first_problem = first_problem.or(Some(format!(" ({problem})"))),
            }
        }
        Err(Status::not_found(format!(
            "no ready node sends the archive{}; if its nodes are gone, run `bosun image load` again",
            first_problem.unwrap_or_default()
        )))
    }

    async fn report(&self, request: Request<ImageReport>) -> Result<Response<ImageReportResponse>, Status> {
        let (_, reported) = receive(request, &self.replica)?;
        let write = |stored: &Object| {
            Some(Write::replace(
                stored,
                image_copies::after_report(stored, &reported)?,
            ))
        };
        let decide =
            |snapshot: &Snapshot| (Vec::from_iter(snapshot.by_uid(&reported.uid).and_then(write)), ());
        let too_fast = || "the image's status changes too fast".to_owned();
        // No session is needed: an agent corrects its entry whenever that is wrong.
        report::apply(&self.replica, &|| Ok(()), decide, too_fast).await?;
        Ok(Response::new(ImageReportResponse {}))
    }
}

fn is_ready(snapshot: &Snapshot, node: &str) -> bool {
    snapshot
        .find::<Node>("", node)
        .is_some_and(|node| node::is_ready(node))
}

fn open_archive(namespace: &str, spec: &LoadedImageSpec) -> OpenArchive {
    OpenArchive {
        namespace: namespace.to_owned(),
        sha256: spec.sha256.clone(),
        size_bytes: spec.size_bytes,
        ..OpenArchive::default()
    }
}

fn new_image(key: &Key, spec: &LoadedImageSpec, warning: Option<String>) -> Result<LoadedImage, Refusal> {
    if LoadedImage::name_problem(&key.name).is_some() {
        let image = image_of(&key.name);
        return Err(Refusal::BadRequest(format!(
            "a loaded image cannot have the name {image:?}: give it another with --name NAME:TAG"
        )));
    }
    Ok(LoadedImage {
        metadata: Some(ObjectMeta {
            namespace: key.namespace.to_string(),
            name: key.name.to_string(),
            annotations: warning
                .into_iter()
                .map(|text| (UPLOAD_WARNING.to_owned(), text))
                .collect(),
            ..ObjectMeta::default()
        }),
        spec: Some(spec.clone()),
        status: None,
    })
}
