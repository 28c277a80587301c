// Writes src/gen/api.ts: the messages of the API as proto3 JSON has them, and a table of its methods. It holds types
// only, so the type checker needs it and the build does not.
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import protobuf from 'protobufjs';

const here = import.meta.dirname;
const folder = join(here, '../../../proto/penstock/v1');

const root = new protobuf.Root();
for (const file of readdirSync(folder).sort()) {
  if (file.endsWith('.proto')) protobuf.parse(readFileSync(join(folder, file), 'utf8'), root);
}
const api = root.lookup('penstock.v1');

const nameOf = (node) => (node.parent === api ? node.name : nameOf(node.parent) + node.name);

function typeOf(field) {
  if (/^(double|float|[us]?int32|s?fixed32)$/.test(field.type)) return 'number';
  if (/^(string|bytes|[us]?int64|s?fixed64)$/.test(field.type)) return 'string';
  if (/^google\.protobuf\.(Duration|Timestamp|FieldMask)$/.test(field.type)) return 'string';
  if (field.type.startsWith('google.')) return 'unknown';
  return field.type === 'bool' ? 'boolean' : nameOf(field.parent.lookupTypeOrEnum(field.type));
}

const lines = ['// Made from the .proto files by scripts/generate.mjs.'];
const methods = { Calls: [], Streams: [] };

function emit(node) {
  if (node instanceof protobuf.Enum) {
    const values = Object.keys(node.values).map((value) => `'${value}'`);
    lines.push(`export type ${nameOf(node)} = ${values.join(' | ')};`);
  } else if (node instanceof protobuf.Type) {
    lines.push(`export interface ${nameOf(node)} {`);
    for (const field of node.fieldsArray) {
      const type = typeOf(field);
      lines.push(`  ${field.name}?: ${field.map ? `Record<string, ${type}>` : field.repeated ? `${type}[]` : type};`);
    }
    // The web port takes a payload in these forms, too.
    if (node.name === 'TaskSpec') lines.push('  payloadText?: string;', '  payloadJson?: unknown;');
    lines.push('}');
    node.nestedArray.forEach(emit);
  } else if (node instanceof protobuf.Service) {
    for (const method of node.methodsArray.filter((method) => !method.requestStream)) {
      methods[method.responseStream ? 'Streams' : 'Calls'].push(
        `  '${node.name}/${method.name}': { request: ${method.requestType}; response: ${method.responseType} };`,
      );
    }
  }
}

api.nestedArray.forEach(emit);
for (const [name, rows] of Object.entries(methods)) lines.push(`export interface ${name} {`, ...rows, '}');
mkdirSync(join(here, '../src/gen'), { recursive: true });
writeFileSync(join(here, '../src/gen/api.ts'), lines.join('\n') + '\n');
