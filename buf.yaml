# The .proto files. proto/proto is the public API, which stays compatible. proto/internal is what Bosun's own programs say and store.
version: v2
modules:
  - path: proto/proto
    lint:
      use: [STANDARD, COMMENT_SERVICE, COMMENT_RPC]
      # Released names stay, and new ones follow them.
      except:
        - ENUM_VALUE_PREFIX
        - RPC_REQUEST_RESPONSE_UNIQUE
        - RPC_REQUEST_STANDARD_NAME
        - RPC_RESPONSE_STANDARD_NAME
        - SERVICE_SUFFIX
      # Messages of Kubernetes have its names.
      ignore_only:
        FIELD_LOWER_SNAKE_CASE: [proto/proto/k8s]
        PACKAGE_VERSION_SUFFIX: [proto/proto/k8s, proto/proto/bosun/json]
    breaking:
      use: [FILE]
  - path: proto/internal
    lint:
      use: [MINIMAL]
