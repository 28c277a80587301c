// The types with which results arrive.

declare const decoded: unique symbol;

/** Declares a result that a codec decodes, so that it arrives as `Value` and not as JSON. */
export type Decoded<Value> = Value & { readonly [decoded]?: Value };

/** What a caller receives if a handler returns `Value`: JSON replaces a `Date` with the result of its `toJSON`. */
export type Received<Value> = unknown extends Value
  ? Value
  : Value extends object
    ? typeof decoded extends keyof Value
      ? Exclude<Value[typeof decoded], undefined>
      : Value extends Converted<Value>
        ? Value
        : Converted<Value>
    : Value;

type Converted<Value> = Value extends string | number | Uint8Array | ((...parameters: never) => unknown)
  ? Value
  : Value extends { toJSON(...parameters: never): infer Json }
    ? Json
    : Value extends readonly (infer Item)[]
      ? ConvertedList<Value, Item>
      : Value extends object
        ? { [Key in keyof Value]: Converted<Value[Key]> }
        : Value;

/** Only a tuple is mapped, because mapping an array of a recursive type would not end. */
type ConvertedList<List, Item> = Item[] extends List
  ? readonly Item[] extends List
    ? readonly Converted<Item>[]
    : Converted<Item>[]
  : { [At in keyof List]: Converted<List[At]> };
