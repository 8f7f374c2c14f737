# The data of custom_cases.py. A keyword that begins with `x-` is short for Kubernetes' extension of that name.

# Each is tried as a field of a definition, and an object also as its root.
schemas:
- &string {type: string}
- &integer {type: integer}
- &any {type: object, x-preserve-unknown-fields: true}
- &pair {type: object, properties: {a: *string, b: *string}}
- &strings {type: array, items: *string}
- &set {<<: *strings, x-list-type: set}
- &keyed {type: array, x-list-type: map, x-list-map-keys: [a], items: {<<: *pair, required: [a]}}
- &ports {<<: *keyed, x-list-map-keys: [a, b],
          items: {type: object, required: [a], properties: {a: *integer, b: {type: string, default: TCP}, c: *string, d: *string}}}
- &map {type: object, additionalProperties: *string}
- &embedded {<<: *any, x-embedded-resource: true}
- &either {x-int-or-string: true, anyOf: [*integer, *string]}
- {}
- {type: "null"}
- {type: [string]}
- {type: array}
- {type: array, items: [*string]}
- {type: array, items: {}}
- {type: array, items: {type: string, other: 1}}
- {type: string, other: 1}
- {type: string, nullable: false, description: "", required: [], default: null, minLength: 0}
- {type: string, maxLength: "1"}
- {type: string, format: other, title: t, example: 1, externalDocs: {url: u}}
- {type: number, minimum: 1.0, maximum: 1.5, exclusiveMaximum: true}
- {type: number, exclusiveMinimum: 1}
- {type: string, pattern: "("}
- {type: string, pattern: "(?!a)"}
- {type: string, pattern: '^[\w-.]+{{a}}\/\_$'}
- {type: string, pattern: '^[\p{L}\p{Z}\p{N}_.:/=+\-@]{1,3}$'}
- {type: string, $ref: a}
- {type: string, $schema: a}
- {type: string, id: a}
- {type: string, default: 1}
- {type: string, default: a, enum: [b]}
- {type: string, x-list-type: set}
- {type: string, x-map-type: atomic}
- {type: object, properties: {a: null}}
- {type: object, nullable: true}
- {type: object, definitions: {a: *string}}
- {type: object, patternProperties: {a: *string}}
- {type: object, dependencies: {a: [b]}}
- {type: object, additionalProperties: false}
- {type: object, additionalProperties: {}}
- {type: object, x-preserve-unknown-fields: false}
- {type: object, x-embedded-resource: true}
- {type: object, x-map-type: atomic}
- {type: object, x-map-type: other}
- {type: object, minProperties: 1}
- {type: object, required: [a]}
- {type: object, properties: {kind: *integer}}
- {type: object, properties: {kind: {type: string, default: A}}}
- {type: object, properties: {metadata: *string}}
- {type: object, properties: {metadata: {type: object, description: d}}}
- {type: object, properties: {metadata: {type: object, properties: {name: {type: string, maxLength: 5}}}}}
- {type: object, properties: {metadata: {type: object, properties: {labels: *map}}}}
- {type: object, default: {}, required: [a], properties: {a: {type: string, default: a}}}
- {x-preserve-unknown-fields: true}
- {x-preserve-unknown-fields: true, x-int-or-string: true}
- {x-preserve-unknown-fields: true, x-embedded-resource: true}
- {x-int-or-string: true, anyOf: [*string, *integer]}
- {x-int-or-string: true, allOf: [{anyOf: [*integer, *string]}, {pattern: a}]}
- {<<: *pair, additionalProperties: true}
- {<<: *pair, additionalProperties: false}
- {<<: *pair, additionalProperties: *string}
- {<<: *pair, default: {c: c}}
- {<<: *pair, oneOf: [{required: [a]}, {required: [c]}]}
- {<<: *pair, anyOf: [{properties: {c: {minLength: 1}}}]}
- {<<: *pair, anyOf: [{properties: {a: *string}}]}
- {<<: *pair, allOf: [{description: d}]}
- {<<: *pair, allOf: [{x-validations: [{rule: "true"}]}]}
- {<<: *pair, not: {additionalProperties: false}}
- {<<: *pair, x-validations: [{rule: self.a == self.b}]}
- {<<: *pair, x-validations: [{rule: self.c == 1}]}
- {<<: *strings, uniqueItems: true}
- {<<: *strings, x-list-type: other}
- {<<: *strings, x-list-map-keys: [a]}
- {<<: *set, items: *pair}
- {<<: *set, items: {<<: *pair, x-map-type: atomic}}
- {<<: *set, items: *set}
- {<<: *set, items: {type: string, nullable: true}}
- {<<: *set, default: [a, a]}
- {<<: *keyed, items: *string}
- {<<: *keyed, x-list-map-keys: []}
- {<<: *keyed, x-list-map-keys: [a, a]}
- {<<: *keyed, x-list-map-keys: [b]}
- {<<: *keyed, x-list-map-keys: [c]}

# A schema, and then the values that are tried with it.
values:
- [*string, a, "", 1, null, [], {}]
- [*integer, 1, 1.0, 1.5, "1", 9223372036854775807, 9223372036854775808, 1.0e+30]
- [{type: integer, format: int32}, 2147483647, 2147483648, -2147483649]
- [{type: boolean}, false, "true", 0]
- [{type: number, minimum: 1, maximum: 2.5, exclusiveMaximum: true}, 0.9, 1, 2.0, 2.4, 2.5]
- [{type: integer, minimum: 1, maximum: 3, exclusiveMinimum: true}, 1, 2, 3, 4]
- [{type: integer, multipleOf: 3}, 0, -3, 4]
- [{type: integer, multipleOf: 0}, 0, 1]
- [{type: number, multipleOf: 0.1}, 0.3, 0.35]
- [{type: string, minLength: 2, maxLength: 3}, é, ééé, abcd]
- [{type: string, pattern: '\d$'}, a1, 1a, "1\n", ٣]
- [{type: string, enum: [a]}, a, A, ""]
- [{type: number, enum: [1.0, 2.5]}, 1, 2.5, 3]
- [{type: string, nullable: true, enum: [a]}, null]
- [{type: string, nullable: true, default: a}, null]
- [{type: string, default: a}, null, ""]
- [*either, 1, a, 1.5, true, null]
- [{x-int-or-string: true, pattern: "%$", minimum: 1}, 0, 1, a, 1%, {}]
- [{<<: *strings, minItems: 1, maxItems: 2}, [], [a, a], [a, b, c], [null], [1], a]
- [{type: array, items: {type: string, default: a}}, [null, b]]
- [{type: array, items: *pair, x-preserve-unknown-fields: true}, [{c: 1}]]
- [*set, [a, b], [a, a]]
- [*keyed, [{a: a}, {a: b, c: c}], [{a: a}, {a: a, b: b}], [{}], [null]]
- [*ports, [{a: 1}, {a: 1, b: UDP}], [{a: 1}, {a: 1, b: TCP}]]
- [{<<: *map, minProperties: 1, maxProperties: 1}, {}, {a: a}, {a: 1}, {a: a, b: null}, {a: a, b: b}]
- [{type: object, additionalProperties: true}, {a: 1, b: {c: 1}, d: null, e: [{f: 1}]}]
- [{type: object, additionalProperties: false}, {}, {a: 1}]
- [{type: object}, {a: 1}, []]
- [{<<: *any, properties: {a: *pair}}, {a: {c: 1}, b: {c: null}}]
- [{x-preserve-unknown-fields: true}, 1, [{a: 1}, null], null]
- [{type: object, properties: {a: {type: object, default: {}, properties: {b: {type: integer, default: 1}}}}}, {}, {a: {b: 0}}]
- [{<<: *pair, required: [a]}, {}, {a: null}, {a: ""}]
- [{<<: *pair, oneOf: [{required: [a]}, {required: [b]}]}, {}, {a: a}, {a: a, b: b}]
- [{<<: *pair, anyOf: [{required: [a]}, {properties: {b: {enum: [b]}}}]}, {}, {b: c}, {a: a, b: c}]
- [{type: string, allOf: [{minLength: 1}], not: {enum: [a]}}, "", a, b]
- [{<<: *pair, x-validations: [{rule: self.a == self.b}]}, {a: a, b: a}, {a: a, b: b}, {}]
- [*embedded, {}, &pod {apiVersion: v1, kind: Pod}, {<<: *pod, kind: a b}, {<<: *pod, apiVersion: a/b/c},
   {<<: *pod, metadata: {name: A, other: 1}}, {<<: *pod, metadata: {name: a/b}}, {<<: *pod, metadata: {labels: {a b: c}}}]
- [{<<: *pair, x-embedded-resource: true}, {<<: *pod, metadata: {labels: {a: b}}, a: a, c: c}]

formats:
  bsonobjectid: 0123456789abcdef01234567|0123
  byte: YQ==|YQ|-_-_
  cidr: 192.0.2.1/24|192.0.2.1|2001:db8::/129|192.0.02.0/24
  creditcard: 4111 1111 1111 1111|4111111111111112
  date: 2024-02-29|2023-02-29|2024-2-9
  date-time: 2024-01-02T03:04:05Z|2024-01-02t03:04:05.6+02:00|2024-01-02T03:04:05|2024-01-02 03:04:05Z|2024-01-02T24:00:00Z
  duration: 0|1|1h30m|-1.5s|3 days|1y|P1D|h
  email: a@b|A <a@b.c>|a|a b@c|a..b@c
  hexcolor: "#fff|A0B1C2|#ffff"
  hostname: a|a.example|a-b.example|-a|a_b|a.|192.0.2.1
  ipv4: 192.0.2.1|192.0.2.01|192.0.2|::1|192.0.2.256
  ipv6: ::1|192.0.2.1|::ffff:192.0.2.1|fe80::1%a
  isbn: 0-306-40615-2|978-0-306-40615-7|080442957X|0306406153|9780306406158
  k8s-long-name: a.b|A
  k8s-short-name: a|a.b
  mac: 00:00:5e:00:53:01|0000.5e00.5301|00:00:5e
  other: a
  rgbcolor: rgb(0, 1,255)|rgb(0,1,256)|rgb(0,1)
  ssn: 000-00-0000|000000000
  uri: https://a.example/b?c|/a|a:b|a|a.example/b|http://a b
  uuid: 01234567-89ab-cdef-0123-456789ABCDEF|0123456789abcdef0123456789abcdef|0123
  uuid4: 01234567-89ab-4def-8123-456789abcdef|01234567-89ab-4def-0123-456789abcdef

applies:
  spec:
    type: object
    properties:
      {text: *string, pair: *pair, list: *strings, set: *set, ports: *ports, map: *map, any: *any, embedded: *embedded,
       atomic: {<<: *pair, x-map-type: atomic}, pairs: {type: object, additionalProperties: *pair}, nullable: {<<: *pair, nullable: true},
       defaults: {type: object, properties: {a: *string, b: {type: string, default: b}}}}
  # Each row is one object. A step is a manager and its spec. `force` applies with force, and `patch` sends a merge patch.
  steps:
  - [[a, {text: a}], [b, {text: b}], [b, {text: a}], [a, {list: []}], [force, {text: c}], [a, {other: 1}]]
  - [[a, {pair: {a: a}}], [b, {pair: {b: b}}], [a, {text: a}], [b, {text: a}]]
  - [[a, {atomic: {a: a}, list: [a]}], [b, {atomic: {b: b}}], [b, {list: [b]}], [force, {atomic: {b: b}}]]
  - [[a, {set: [a, b]}], [b, {set: [b, c]}], [a, {text: a}], [b, {text: a}]]
  - [[a, {ports: [{a: 1, c: c}]}], [b, {ports: [{a: 1, b: TCP, d: d}, {a: 1, b: UDP}]}], [b, {ports: [{a: 1, c: e}]}], [a, {text: a}]]
  - [[a, {map: {a: a}}], [patch, {map: {b: b}, pair: {a: a}}], [a, {map: {b: c}}], [a, {text: a}]]
  - [[a, {pairs: {k: {a: a}, l: {a: a}}}], [b, {pairs: {k: {b: b}}}], [a, {pairs: {l: {b: b}}}]]
  - [[a, {any: {a: {b: 1}, c: [1]}}], [b, {any: {a: {d: 1}}}], [b, {any: {c: [2]}}], [b, {any: {a: 1}}], [a, {text: a}]]
  - [[a, {any: {a: 1}}], [b, {any: {a: {b: 1}}}], [a, {any: {a: {b: 1}}}], [a, {any: {a: [1]}}], [a, {any: {a: null}}]]
  - [[a, {defaults: {a: a, b: c}}], [a, {defaults: {a: a}}], [a, {defaults: {a: a}}], [a, {text: a}]]
  - [[a, {nullable: {a: a}}], [a, {nullable: null}], [a, {nullable: {b: b}}]]
  - [[a, {embedded: {<<: *pod, metadata: {labels: {a: a}}}}], [b, {embedded: {metadata: {labels: {b: b}}}}]]

widget:
  spec: {type: object, properties: {color: *string, replicas: {type: integer, maximum: 9}, share: {type: number}, parts: *keyed}}
  object: {spec: {color: red, replicas: 2, share: 1.5, parts: [{a: a, b: first}, {a: b, b: second}], other: 1}, status: {replicas: 1}}
  version:
    subresources:
      status: {}
      scale: {specReplicasPath: .spec.replicas, statusReplicasPath: .status.replicas, labelSelectorPath: .status.selector}
    selectableFields: [{jsonPath: .spec.color}, {jsonPath: .spec.replicas}]
    additionalPrinterColumns:
    - {name: Color, type: string, jsonPath: .spec.color}
    - {name: Whole, type: integer, jsonPath: .spec.share, priority: 1}
    - {name: Share, type: number, jsonPath: .spec.share}
    - {name: Mistyped, type: boolean, jsonPath: .spec.color}
    - {name: Since, type: date, jsonPath: .spec.color}
    - {name: Absent, type: string, jsonPath: .spec.other}
    - {name: List, type: string, jsonPath: .spec.parts}
    - {name: Each, type: string, jsonPath: ".spec.parts[*].b"}
    - {name: Last, type: string, jsonPath: ".spec.parts[-1:].b"}
    - {name: Found, type: string, jsonPath: ".spec.parts[?(@.a == 'b')].b"}

changes:
  stored: {text: long, list: [long], keyed: [{a: a, b: long}], set: [a, a], pair: {b: b}, gone: 1}
  spec:
    type: object
    properties:
      text: &short {type: string, maxLength: 1}
      list: {type: array, items: *short}
      keyed: {<<: *keyed, items: {type: object, required: [a], properties: {a: *string, b: *short}}}
      set: *set
      pair: {<<: *pair, required: [a]}
      new: {type: string, default: a}
  patches: [{new: b}, {text: longer}, {text: a}, {list: [long, a]}, {keyed: [{a: b}, {a: a, b: long}]}, {keyed: [{a: b, b: long}]},
            {set: [a, a, b]}, {pair: {b: c}}]
