// Writes src/gen/messages.ts: a type, an encoder and a decoder for each message of Penstock's API, and a description of
// each method. Values have the forms that people use in JavaScript: durations are milliseconds, times are Dates, enums
// are words in small letters, 64-bit numbers are numbers as long as they fit.
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';
import protobuf from 'protobufjs';
import { schemaText } from './schema.mjs';

const here = import.meta.dirname;

// The API's files: a copy beside the sources in a source package, the repository's own in a checkout.
export function protoFolder() {
  const folders = [join(here, '../proto'), join(here, '../../../proto')];
  const found = folders.find((folder) => existsSync(join(folder, 'penstock/v1')));
  if (found === undefined) throw new Error(`no .proto files of Penstock in ${folders.join(' or ')}`);
  return found;
}

// What Penstock's errors carry as details (google.rpc), which is no file of ours.
const errorDetails = `syntax = "proto3"; package google.rpc;
  message Status { int32 code = 1; string message = 2; repeated google.protobuf.Any details = 3; }
  message BadRequest { repeated FieldViolation field_violations = 1;
    message FieldViolation { string field = 1; string description = 2; } }
  message ErrorInfo { string reason = 1; string domain = 2; map<string, string> metadata = 3; }
  message RetryInfo { google.protobuf.Duration retry_delay = 1; }`;
const wellKnown = `syntax = "proto3"; package google.protobuf;
  message Any { string type_url = 1; bytes value = 2; }
  message FieldMask { repeated string paths = 1; }`;

const camel = (name) => name.replace(/_+([a-z0-9])/g, (_, letter) => letter.toUpperCase());
const lowerFirst = (name) => name[0].toLowerCase() + name.slice(1);
const varint = { int32: 'int32', uint32: 'uint32', int64: 'int64', uint64: 'uint64', bool: 'bool' };
// Numbers that may really grow beyond 2^53.
const wide = new Set(['fencingToken']);

class Generator {
  types = new Map(); // full name → { kind, name, node }
  out = [];

  addFile(text) {
    const root = new protobuf.Root();
    const { package: name } = protobuf.parse(text, root, { keepCase: true });
    this.collect(root.lookup(name), name, '');
  }

  collect(scope, path, prefix) {
    for (const node of scope.nestedArray ?? []) {
      const name = prefix + node.name;
      const full = `${path}.${node.name}`;
      if (node instanceof protobuf.Enum) this.types.set(full, { kind: 'enum', name, node });
      if (node instanceof protobuf.Type) this.types.set(full, { kind: 'message', name, node, path: full });
      if (node instanceof protobuf.Service) this.types.set(full, { kind: 'service', name, node, path: full });
      if (node instanceof protobuf.Type) this.collect(node, full, name);
    }
  }

  // A name in a file means the innermost thing of that name.
  find(name, from) {
    for (let scope = from.split('.'); ; scope.pop()) {
      const found = this.types.get([...scope, name].join('.'));
      if (found !== undefined) return found;
      if (scope.length === 0) throw new Error(`${from} refers to ${name}, which no file has`);
    }
  }

  // How a value of a field's type is read, written, and called in TypeScript.
  value(type, from, field) {
    if (type === 'google.protobuf.Duration')
      return { ts: 'number', init: 'Span', wire: 2, write: 'span', read: 'span' };
    if (type === 'google.protobuf.Timestamp')
      return { ts: 'Date', init: 'Moment', wire: 2, write: 'time', read: 'time' };
    if (type === 'string')
      return { ts: 'string', init: 'string', wire: 2, write: 'string', read: 'string', zero: "''" };
    if (type === 'bytes') {
      return { ts: 'Buffer', init: 'Uint8Array | string', wire: 2, write: 'bytes', read: 'bytes', zero: 'noBytes' };
    }
    if (type === 'double') return { ts: 'number', init: 'number', wire: 1, write: 'double', read: 'double', zero: '0' };
    if (type === 'fixed32') return { ts: 'number', init: 'number', wire: 5, write: type, read: type, zero: '0' };
    if (type === 'fixed64') return { ts: 'bigint', init: 'bigint', wire: 1, write: type, read: type, zero: '0n' };
    if (type in varint) {
      const ts = type === 'bool' ? 'boolean' : wide.has(field) ? 'Wide' : 'number';
      const read = type.endsWith('64') && ts === 'number' ? 'long' : type.endsWith('64') ? 'wide' : varint[type];
      const write = type.endsWith('64') ? 'long' : varint[type];
      return { ts, init: ts, wire: 0, write, read, zero: type === 'bool' ? 'false' : '0' };
    }
    const found = this.find(type, from);
    if (found.kind === 'enum') return { ts: found.name, init: found.name, wire: 0, enum: found };
    return { ts: found.name, init: `${found.name}Init`, wire: 2, message: found };
  }

  writeValue(value, expression, name) {
    if (value.enum) return `w.enum(${lowerFirst(value.ts)}Numbers, ${expression}, '${name}');`;
    if (value.message) return `{ const at = w.begin(); encode${value.ts}(w, ${expression}); w.end(at); }`;
    return `w.${value.write}(${expression}, '${name}');`;
  }

  readValue(value) {
    if (value.enum) return `${lowerFirst(value.ts)}Words[r.uint32()]`;
    if (value.message) return `decode${value.ts}(r, r.uint32() + r.pos)`;
    return `r.${value.read}()`;
  }

  fields(type) {
    // Only generic calls support maps with integer keys.
    const supported = type.node.fieldsArray.filter((field) => !field.map || field.keyType === 'string');
    return supported.map((field) => {
      const name = camel(field.name);
      const value = this.value(field.type, type.path, name);
      const map = field instanceof protobuf.MapField;
      const optional = field.options?.proto3_optional || field.partOf || value.message || value.enum || !value.zero;
      return {
        name,
        id: field.id,
        value,
        map,
        repeated: field.repeated,
        optional: !map && !field.repeated && optional,
      };
    });
  }

  emitEnum({ name, node }) {
    const prefix = Object.keys(node.values)[0].replace(/UNSPECIFIED$/, '');
    const words = Object.entries(node.values).map(([word, id]) => [word.replace(prefix, '').toLowerCase(), id]);
    const known = words.filter(([, id]) => id !== 0);
    this.out.push(
      `export type ${name} = ${known.map(([word]) => `'${word}'`).join(' | ')};`,
      `export const ${lowerFirst(name)}Numbers: Record<string, number> = { ${known.map(([word, id]) => `${word}: ${id}`).join(', ')} };`,
      `export const ${lowerFirst(name)}Words: readonly (${name} | undefined)[] = [${Array.from(
        { length: Math.max(...words.map(([, id]) => id)) + 1 },
        (_, id) => known.find(([, other]) => other === id)?.[0],
      )
        .map((word) => (word === undefined ? 'undefined' : `'${word}'`))
        .join(', ')}];`,
    );
  }

  emitMessage(type) {
    const { name } = type;
    const fields = this.fields(type);
    const form = (field, ts) =>
      field.map ? `Record<string, ${ts}>` : field.repeated ? `${ts.includes('|') ? `(${ts})` : ts}[]` : ts;
    const lines = [`export interface ${name} {`];
    for (const field of fields) {
      lines.push(
        `  ${field.name}${field.optional ? '?' : ''}: ${form(field, field.value.ts)}${field.optional ? ' | undefined' : ''};`,
      );
    }
    lines.push('}', `export interface ${name}Init {`);
    for (const field of fields) {
      lines.push(`  ${field.name}?: ${field.repeated ? 'readonly ' : ''}${form(field, field.value.init)} | undefined;`);
    }
    lines.push('}', `export function encode${name}(w: Writer, m: ${name}Init): void {`);
    for (const { oneof } of type.node.oneofsArray) {
      const members = oneof.map(camel);
      for (const [index, member] of members.entries()) {
        for (const other of members.slice(0, index)) {
          lines.push(
            `  if (m.${member} !== undefined && m.${other} !== undefined) w.conflict('${member}', '${other}');`,
          );
        }
      }
    }
    for (const field of fields) {
      const tag = `w.tag(${(field.id << 3) | field.value.wire});`;
      const own = `m.${field.name}`;
      if (field.map) {
        lines.push(
          `  if (${own} !== undefined) for (const key of Object.keys(w.record(${own}, '${field.name}'))) {`,
          `    w.tag(${(field.id << 3) | 2}); const entry = w.begin(); w.tag(10); w.string(key, '${field.name}');`,
          `    w.tag(${(2 << 3) | field.value.wire}); ${this.writeValue(field.value, `${own}[key]!`, field.name)} w.end(entry);`,
          '  }',
        );
      } else if (field.repeated) {
        lines.push(
          `  if (${own} !== undefined) for (const item of w.list(${own}, '${field.name}')) { ${tag} ${this.writeValue(field.value, 'item', field.name)} }`,
        );
      } else {
        lines.push(`  if (${own} !== undefined) { ${tag} ${this.writeValue(field.value, own, field.name)} }`);
      }
    }
    if (fields.length === 0) lines.push('  void w; void m;');
    const zero = (field) =>
      field.map ? '{}' : field.repeated ? '[]' : field.optional ? 'undefined' : field.value.zero;
    lines.push(
      '}',
      `export function decode${name}(r: Reader, end: number): ${name} {`,
      `  const m: ${name} = { ${fields.map((field) => `${field.name}: ${zero(field)}`).join(', ')} };`,
      '  while (r.pos < end) {',
      '    const tag = r.uint32();',
      '    switch (tag) {',
    );
    for (const field of fields) {
      const tag = (field.id << 3) | (field.map ? 2 : field.value.wire);
      const read = this.readValue(field.value);
      if (field.map) {
        lines.push(`      case ${tag}: r.entry(m.${field.name}, () => ${read}, ${field.value.zero}); break;`);
      } else if (field.repeated) {
        // Numbers may come packed, one after the other.
        if (field.value.wire !== 2) {
          lines.push(
            `      case ${(field.id << 3) | 2}: for (const last = r.uint32() + r.pos; r.pos < last; ) { const item = ${read}; if (item !== undefined) m.${field.name}.push(item); } break;`,
          );
        }
        lines.push(
          `      case ${tag}: { const item = ${read}; if (item !== undefined) m.${field.name}.push(item); break; }`,
        );
      } else {
        lines.push(`      case ${tag}: m.${field.name} = ${read}; break;`);
      }
    }
    lines.push('      default: r.skip(tag & 7);', '    }', '  }', '  return m;', '}');
    this.out.push(lines.join('\n'));
  }

  emitService({ name, node, path }) {
    for (const method of node.methodsArray) {
      const request = this.find(method.requestType, path).name;
      const response = this.find(method.responseType, path).name;
      this.out.push(
        `export const ${lowerFirst(name)}${method.name}: Method<${request}Init, ${response}> = ` +
          `{ path: '/${path}/${method.name}', encode: encode${request}, decode: decode${response} };`,
      );
    }
  }

  text() {
    for (const type of this.types.values()) {
      if (type.kind === 'enum') this.emitEnum(type);
      if (type.kind === 'message') this.emitMessage(type);
      if (type.kind === 'service') this.emitService(type);
    }
    return (
      '// Made from the .proto files by scripts/generate.mjs.\n' +
      "import { noBytes, type Method, type Moment, type Reader, type Span, type Wide, type Writer } from '../wire';\n\n" +
      this.out.join('\n') +
      '\n'
    );
  }
}

export function generate() {
  const folder = join(protoFolder(), 'penstock/v1');
  const generator = new Generator();
  generator.addFile(wellKnown);
  generator.addFile(errorDetails);
  for (const file of readdirSync(folder).sort()) {
    if (file.endsWith('.proto')) generator.addFile(readFileSync(join(folder, file), 'utf8'));
  }
  mkdirSync(join(here, '../src/gen'), { recursive: true });
  writeFileSync(join(here, '../src/gen/messages.ts'), generator.text());
  writeFileSync(join(here, '../src/gen/schema.ts'), schemaText(generator, camel));
}

/** The thread of a worker is one text, so that it is found wherever a program was bundled to. */
export async function bundleSession() {
  const { outputFiles } = await build({
    entryPoints: [join(here, '../src/worker/session.ts')],
    bundle: true,
    write: false,
    platform: 'node',
    target: 'node26',
    format: 'cjs',
    minifySyntax: true,
    minifyWhitespace: true,
  });
  const text = JSON.stringify(`${outputFiles[0].text}//# sourceURL=penstock-session.js`);
  writeFileSync(join(here, '../src/gen/session_code.ts'), `export const sessionCode = ${text};\n`);
}

if (import.meta.main) {
  generate();
  await bundleSession();
}
