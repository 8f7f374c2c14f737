//! How gRPC messages are encoded: as tonic does it by default, but with small buffers, and with a limit on the values of requests.

use std::any::TypeId;
use std::marker::PhantomData;

use bytes::{Buf, Bytes};
use prost::{DecodeError, EncodeError, Message, Name};
use tonic::Status;
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

use crate::{api, node, request_size};

/// How large the two buffers of a call are at first. They grow with its messages. tonic would take 8 KiB for each, as long as the call
/// lasts, and servers have an open call or two for each node and each watch. With less than 1 KiB, the library `bytes` would begin
/// every later message with a buffer of a few bytes.
const BUFFER_BYTES: usize = 1 << 10;
/// Messages that are ready together are sent together, up to this size: tonic's default.
const TOGETHER_BYTES: usize = 32 << 10;

/// The codec of all generated clients and servers.
pub(crate) struct SmallBufferCodec<T, U>(PhantomData<(T, U)>);

impl<T, U> Default for SmallBufferCodec<T, U> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<T, U> Codec for SmallBufferCodec<T, U>
where
    T: GrpcMessage,
    U: GrpcMessage,
{
    type Encode = T;
    type Decode = U;
    type Encoder = MessageEncoder<T>;
    type Decoder = BytesDecoder<U>;

    fn encoder(&mut self) -> MessageEncoder<T> {
        MessageEncoder(PhantomData)
    }

    fn decoder(&mut self) -> BytesDecoder<U> {
        BytesDecoder(PhantomData)
    }
}

/// A request or response of a gRPC service. Unlike the methods of prost, these are not generic, for the reason in [`crate::encoding`].
pub(crate) trait GrpcMessage: Name + Sized + 'static {
    fn encode_into(&self, buffer: &mut EncodeBuf<'_>) -> Result<(), EncodeError>;

    fn decode_from(bytes: Bytes) -> Result<Self, DecodeError>;
}

macro_rules! implement_grpc_message {
    ($message:ty) => {
        impl GrpcMessage for $message {
            fn encode_into(&self, buffer: &mut EncodeBuf<'_>) -> Result<(), EncodeError> {
                Message::encode(self, buffer)
            }

            fn decode_from(bytes: Bytes) -> Result<Self, DecodeError> {
                Message::decode(bytes)
            }
        }
    };
}

include!("generated/codec.rs");

/// Encodes directly into the buffer of a call.
pub(crate) struct MessageEncoder<T>(PhantomData<T>);

impl<T: GrpcMessage> Encoder for MessageEncoder<T> {
    type Item = T;
    type Error = Status;

    fn encode(&mut self, message: T, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        message
            .encode_into(buffer)
            .map_err(|error| Status::internal(error.to_string()))
    }

    fn buffer_settings(&self) -> BufferSettings {
        buffers()
    }
}

/// Decodes from `Bytes`, as the log does. The decoders of all messages are compiled once for each type of buffer, so tonic's own type
/// would add another copy of them to the program.
pub(crate) struct BytesDecoder<U>(PhantomData<U>);

impl<U: GrpcMessage> Decoder for BytesDecoder<U> {
    type Item = U;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<U>, Status> {
        // This shares the memory of the buffer.
        let message = buffer.copy_to_bytes(buffer.remaining());
        if let Some(values_max) = values_max(TypeId::of::<U>()) {
            request_size::check_protobuf::<U>(&message, values_max)
                .map_err(|error| Status::invalid_argument(format!("the request cannot be read: {error}")))?;
        }
        let decoded = U::decode_from(message);
        // Source: gRPC's list of status codes, "error parsing request proto".
        decoded
            .map(Some)
            .map_err(|error| Status::internal(error.to_string()))
    }

    fn buffer_settings(&self) -> BufferSettings {
        buffers()
    }
}

/// The limit for the requests that carry objects, or options with a list. Responses and the messages between servers have none.
fn values_max(message: TypeId) -> Option<usize> {
    // A report has the status of hundreds of pods.
    if message == TypeId::of::<node::ReportRequest>() {
        return Some(4 * request_size::VALUES_MAX);
    }
    let limited = [
        TypeId::of::<api::CreateRequest>(),
        TypeId::of::<api::UpdateRequest>(),
        TypeId::of::<api::DeleteRequest>(),
        TypeId::of::<api::DeleteCollectionRequest>(),
        TypeId::of::<api::EvictRequest>(),
        TypeId::of::<api::RunJobRequest>(),
        TypeId::of::<node::JoinRequest>(),
    ];
    limited.contains(&message).then_some(request_size::VALUES_MAX)
}

fn buffers() -> BufferSettings {
    BufferSettings::new(BUFFER_BYTES, TOGETHER_BYTES)
}
