// Generates src/gen/schema.ts: the methods of the API and the types of the unary ones, as data for the generic call.

/** Types that src/generic/scalars.ts converts. */
const scalar =
  /^(string|bytes|bool|double|fixed(32|64)|u?int(32|64)|google\.protobuf\.(Duration|Timestamp|FieldMask))$/;

/**
 * @param {{ types: Map<string, object>, find: (name: string, from: string) => object }} api The parsed .proto files.
 * @param {(name: string) => string} camel
 * @returns {string}
 */
export function schemaText(api, camel) {
  const schema = { methods: {}, messages: {}, enums: {} };

  function addType(type, from) {
    if (scalar.test(type)) return type;
    if (type.startsWith('google.')) throw new Error(`${from} uses ${type}: add it to src/generic/scalars.ts`);
    const { kind, name, node, path } = api.find(type, from);
    if (kind === 'enum') schema.enums[name] = { ...node.values };
    else if (!(name in schema.messages)) {
      schema.messages[name] = []; // a message may contain itself
      schema.messages[name] = node.fieldsArray.map((field) => describeField(field, path));
    }
    return name;
  }

  function describeField(field, from) {
    if (field.map && field.keyType === 'bool') throw new Error(`${from}.${field.name}: bool keys are not supported`);
    return {
      id: field.id,
      name: field.name,
      jsonName: field.options?.json_name ?? camel(field.name),
      type: addType(field.type, from),
      container: field.map ? 'map' : field.repeated ? 'list' : undefined,
      keyType: field.map ? addType(field.keyType, from) : undefined,
      oneof: field.partOf?.name,
    };
  }

  for (const { kind, name, node, path } of api.types.values()) {
    if (kind !== 'service') continue;
    for (const method of node.methodsArray) {
      schema.methods[`${name}/${method.name}`] =
        method.requestStream || method.responseStream
          ? 'streaming'
          : {
              request: addType(method.requestType, path),
              response: addType(method.responseType, path),
              idempotent: ['NO_SIDE_EFFECTS', 'IDEMPOTENT'].includes(method.options?.idempotency_level),
            };
    }
  }
  return (
    '// Generated from the .proto files by scripts/schema.mjs.\n' +
    "import type { Schema } from '../generic/types';\n\n" +
    `export const schema: Schema = ${JSON.stringify(schema)};\n`
  );
}
