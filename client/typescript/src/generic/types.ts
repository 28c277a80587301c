// JSON values, and the form of the generated description of the API.

export type JsonValue = string | number | boolean | null | readonly JsonValue[] | JsonObject;

/** A message in proto3 JSON form. */
export interface JsonObject {
  [field: string]: JsonValue | undefined;
}

type RequestValue = JsonValue | bigint | readonly RequestValue[] | JsonRequest;

/** A request in proto3 JSON form, in which an integer may also be a bigint. */
export interface JsonRequest {
  [field: string]: RequestValue | undefined;
}

export interface Field {
  id: number;
  name: string;
  jsonName: string;
  /** The name of a scalar, enum or message; for a map, that of its values. */
  type: string;
  container?: 'list' | 'map';
  keyType?: string;
  oneof?: string;
}

export interface Schema {
  /** By `Service/Method`. */
  methods: Record<string, { request: string; response: string; idempotent: boolean } | 'streaming'>;
  messages: Record<string, Field[]>;
  enums: Record<string, Record<string, number>>;
}
