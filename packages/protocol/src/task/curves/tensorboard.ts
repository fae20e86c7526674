import { concatBytes } from "@noble/hashes/utils.js";
import type { OnPoint } from "./curves.ts";
import { MAX_RECORD_LENGTH, type OpenFile, piecesOf } from "./file-content.ts";

/** TFRecord framing: a length and a checksum precede each record, and another checksum follows it. */
const [HEAD_BYTES, TAIL_BYTES] = [12, 4];
const [FLOAT, DOUBLE] = [1, 2];

/** Reads the scalars from a TensorBoard event file. A truncated last record is ignored. */
export async function readTensorBoard(open: OpenFile, onPoint: OnPoint): Promise<void> {
  const decoder = new TextDecoder();
  let rest: Uint8Array = new Uint8Array();
  /** Where the next record begins, counted from the start of `rest`. It lies beyond its end while a record is skipped. */
  let at = 0;
  for await (const piece of piecesOf(open)) {
    const bytes = rest.length === 0 ? piece : concatBytes(rest, piece);
    while (at + HEAD_BYTES <= bytes.length) {
      const length = toDataView(bytes).getUint32(at, true);
      const end = at + HEAD_BYTES + length;
      if (length <= MAX_RECORD_LENGTH) {
        if (end > bytes.length) break;
        // Event { 2: step, 5: Summary { 1: Value { 1: tag, 2: simple_value, 8: tensor } } }
        const event = decodeProtobuf(bytes.subarray(at + HEAD_BYTES, end));
        const step = numberField(event, 2) ?? 0;
        for (const value of messageFields(event, 5).flatMap((summary) => messageFields(summary, 1))) {
          const scalar = scalarOf(value);
          if (scalar !== undefined && Number.isFinite(step))
            onPoint(decoder.decode(bytesField(value, 1)), step, scalar);
        }
      }
      at = end + TAIL_BYTES;
    }
    rest = bytes.subarray(at);
    at = Math.max(0, at - bytes.length);
  }
}

/** Reads a summary's `simple_value`, or else its TensorProto { 1: dtype, 4: tensor_content, 5: float_val, 6: double_val }. */
function scalarOf(value: ProtobufFields): number | undefined {
  const [tensor = []] = messageFields(value, 8);
  const type = numberField(tensor, 1) ?? FLOAT;
  const bytes =
    bytesField(value, 2) ?? bytesField(tensor, 4) ?? bytesField(tensor, 5) ?? bytesField(tensor, 6);
  if (type === FLOAT && bytes?.length === 4) return toDataView(bytes).getFloat32(0, true);
  return type === DOUBLE && bytes?.length === 8 ? toDataView(bytes).getFloat64(0, true) : undefined;
}

/** A protobuf message as pairs of field number and value. */
type ProtobufFields = readonly (readonly [number, number | Uint8Array])[];

function decodeProtobuf(message: Uint8Array): ProtobufFields {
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

const toDataView = (bytes: Uint8Array) => new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
const fieldValues = (fields: ProtobufFields, wanted: number) =>
  fields.filter(([number]) => number === wanted).map(([, value]) => value);
const numberField = (fields: ProtobufFields, number: number) =>
  fieldValues(fields, number).find((value) => typeof value === "number");
const bytesField = (fields: ProtobufFields, number: number) =>
  fieldValues(fields, number).find((value) => typeof value !== "number");
const messageFields = (fields: ProtobufFields, number: number) =>
  fieldValues(fields, number).flatMap((value) => (typeof value === "number" ? [] : [decodeProtobuf(value)]));
