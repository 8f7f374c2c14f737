//! The binary form of OpenAPI 2 documents, which Go clients ask for. Source: gnostic.

use bosun_proto::openapi_v2::{
    Any, BodyParameter, Definitions, Document, Info, Items, NamedAny, NamedPathItem, NamedResponse,
    NamedSchema, NonBodyParameter, Operation, Parameter, ParametersItem, PathItem, PathParameter, Paths,
    QueryParameter, Response, ResponseValue, Responses, Schema, SchemaItem, Texts, non_body_parameter,
    parameter,
};
use prost::Message;
use serde_json::Value;

/// Encodes a document.
pub(super) fn encoded(document: &Value) -> Vec<u8> {
    let info = &document["info"];
    let paths = named(&document["paths"]).map(|(name, path)| NamedPathItem {
        name,
        value: Some(path_item(path)),
    });
    Document {
        swagger: text(&document["swagger"]),
        info: Some(Info {
            title: text(&info["title"]),
            version: text(&info["version"]),
        }),
        paths: Some(Paths {
            path: paths.collect(),
        }),
        definitions: definitions(&document["definitions"]),
    }
    .encode_to_vec()
}

fn named(fields: &Value) -> impl Iterator<Item = (String, &Value)> {
    let fields = fields.as_object().into_iter().flatten();
    fields.map(|(name, value)| (name.clone(), value))
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn texts(value: &Value) -> Vec<String> {
    value.as_array().into_iter().flatten().map(text).collect()
}

/// The extension fields, which OpenAPI does not define.
fn extensions(fields: &Value) -> Vec<NamedAny> {
    let extensions = named(fields).filter(|(name, _)| name.starts_with("x-"));
    let extensions = extensions.map(|(name, value)| NamedAny {
        name,
        value: any(value),
    });
    extensions.collect()
}

fn any(value: &Value) -> Option<Any> {
    let yaml = value.to_string();
    (!value.is_null()).then_some(Any { yaml })
}

fn path_item(path: &Value) -> PathItem {
    let operation = |method: &str| path.get(method).map(operation);
    PathItem {
        get: operation("get"),
        put: operation("put"),
        post: operation("post"),
        delete: operation("delete"),
        patch: operation("patch"),
        parameters: parameters(path),
    }
}

fn operation(operation: &Value) -> Operation {
    let codes = named(&operation["responses"]).map(|(name, response)| NamedResponse {
        name,
        value: Some(ResponseValue {
            response: Some(Response {
                description: text(&response["description"]),
                schema: response.get("schema").map(item),
            }),
        }),
    });
    Operation {
        produces: texts(&operation["produces"]),
        consumes: texts(&operation["consumes"]),
        parameters: parameters(operation),
        responses: Some(Responses {
            response_code: codes.collect(),
        }),
        vendor_extension: extensions(operation),
    }
}

fn parameters(fields: &Value) -> Vec<ParametersItem> {
    let parameters = fields["parameters"].as_array().into_iter().flatten();
    let items = parameters.map(|parameter| ParametersItem {
        parameter: Some(Parameter {
            kind: Some(parameter_kind(parameter)),
        }),
    });
    items.collect()
}

fn parameter_kind(parameter: &Value) -> parameter::Kind {
    let (name, place) = (text(&parameter["name"]), text(&parameter["in"]));
    let required = parameter["required"].as_bool().unwrap_or_default();
    let of = |kind| parameter::Kind::Other(NonBodyParameter { kind: Some(kind) });
    match place.as_str() {
        "body" => parameter::Kind::Body(BodyParameter {
            name,
            r#in: place,
            required,
            schema: Some(schema(&parameter["schema"])),
        }),
        "path" => of(non_body_parameter::Kind::Path(PathParameter {
            required,
            r#in: place,
            name,
            r#type: text(&parameter["type"]),
        })),
        _ => of(non_body_parameter::Kind::Query(QueryParameter {
            r#in: place,
            name,
            r#type: text(&parameter["type"]),
        })),
    }
}

fn definitions(schemas: &Value) -> Option<Definitions> {
    let named = named(schemas).map(|(name, value)| NamedSchema {
        name,
        value: Some(schema(value)),
    });
    schemas.is_object().then(|| Definitions {
        schemas: named.collect(),
    })
}

fn item(value: &Value) -> SchemaItem {
    SchemaItem {
        schema: Some(Box::new(schema(value))),
    }
}

fn schema(fields: &Value) -> Schema {
    let items = fields.get("items").map(|items| Items {
        schema: vec![schema(items)],
    });
    let value_type = fields.get("type").map(|value_type| Texts {
        value: vec![text(value_type)],
    });
    Schema {
        r#ref: text(&fields["$ref"]),
        format: text(&fields["format"]),
        description: text(&fields["description"]),
        default: any(&fields["default"]),
        required: texts(&fields["required"]),
        additional_properties: fields
            .get("additionalProperties")
            .map(|values| Box::new(item(values))),
        r#type: value_type,
        items,
        properties: definitions(&fields["properties"]),
        vendor_extension: extensions(fields),
    }
}
