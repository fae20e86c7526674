import type { Figure } from "./curves.ts";

/** TFRecord framing: a length and a checksum precede each record, and another checksum follows it. */
const [HEAD_BYTES, TAIL_BYTES] = [12, 4];
const [FLOAT, DOUBLE] = [1, 2];

/** Reads the scalars from a TensorBoard event file. A truncated last record is ignored. */
export function* tensorBoardFigures(file: Uint8Array): Generator<Figure> {
  for (let at = 0; at + HEAD_BYTES <= file.length; ) {
    const end = at + HEAD_BYTES + viewOf(file).getUint32(at, true);
    if (end > file.length) return;
    // Event { 2: step, 5: Summary { 1: Value { 1: tag, 2: simple_value, 8: tensor } } }
    const event = fieldsOf(file.subarray(at + HEAD_BYTES, end));
    for (const summary of messagesAt(event, 5))
      for (const value of messagesAt(summary, 1))
        yield [new TextDecoder().decode(bytesAt(value, 1)), numberAt(event, 2) ?? 0, scalarOf(value)];
    at = end + TAIL_BYTES;
  }
}

/** Reads a summary's `simple_value`, or else its TensorProto { 1: dtype, 4: tensor_content, 5: float_val, 6: double_val }. */
function scalarOf(value: Fields): number | undefined {
  const [tensor = []] = messagesAt(value, 8);
  const type = numberAt(tensor, 1) ?? FLOAT;
  const bytes = bytesAt(value, 2) ?? bytesAt(tensor, 4) ?? bytesAt(tensor, 5) ?? bytesAt(tensor, 6);
  if (type === FLOAT && bytes?.length === 4) return viewOf(bytes).getFloat32(0, true);
  return type === DOUBLE && bytes?.length === 8 ? viewOf(bytes).getFloat64(0, true) : undefined;
}

/** A protobuf message as pairs of field number and value. */
type Fields = readonly (readonly [number, number | Uint8Array])[];

function fieldsOf(message: Uint8Array): Fields {
  const fields: [number, number | Uint8Array][] = [];
  let at = 0;
  const varint = () => {
    let value = 0;
    for (let shift = 1, byte = 128; byte >= 128 && at < message.length; shift *= 128) {
      byte = message[at++] ?? 0;
      value += (byte & 127) * shift;
    }
    return value;
  };
  while (at < message.length) {
    const key = varint();
    const length = key % 8 === 0 ? undefined : key % 8 === 2 ? varint() : key % 8 === 1 ? 8 : 4;
    fields.push([key >> 3, length === undefined ? varint() : message.subarray(at, at + length)]);
    at += length ?? 0;
  }
  return fields;
}

const viewOf = (bytes: Uint8Array) => new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
const valuesAt = (fields: Fields, wanted: number) =>
  fields.filter(([number]) => number === wanted).map(([, value]) => value);
const numberAt = (fields: Fields, number: number) =>
  valuesAt(fields, number).find((value) => typeof value === "number");
const bytesAt = (fields: Fields, number: number) =>
  valuesAt(fields, number).find((value) => typeof value !== "number");
const messagesAt = (fields: Fields, number: number) =>
  valuesAt(fields, number).flatMap((value) => (typeof value === "number" ? [] : [fieldsOf(value)]));
