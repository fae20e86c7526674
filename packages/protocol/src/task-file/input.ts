import { z } from "zod";
import { pathProblem } from "../sealed/path.ts";

/** A path below /input, with or without that prefix. */
const destinationPathSchema = z
  .string()
  .transform((text) => text.replace(/^(\/input(?=\/|$)|\.(?=\/|$))\/*/, "").replace(/(?<!\/)\/+$/, ""))
  .refine(
    (text) => text === "" || pathProblem(text) === undefined,
    "expected a place under /input, such as data/train",
  );
const globPatternsSchema = z
  .union([
    z
      .string()
      .min(1)
      .max(128)
      .transform((one) => [one]),
    z.array(z.string().min(1).max(128)).min(1).max(16),
  ])
  .optional();
const inputObjectSchema = z
  .strictObject({
    from: z.string().min(1),
    to: destinationPathSchema.optional(),
    include: globPatternsSchema,
    exclude: globPatternsSchema,
    split: z.boolean().optional(),
  })
  .refine(
    ({ from, include, exclude }) => from.startsWith("hf://") || (include ?? exclude) === undefined,
    "expected include and exclude only with hf://; .dekuperignore excludes files of your machine",
  )
  .refine(
    ({ from, split }) => split !== true || !/^(https?|run):\/\//i.test(from),
    "expected split only with files of your machine, a bucket, hf:// or a git repository",
  );
/** One entry of a task file's `inputs`. */
export const inputSchema = z.union(
  [
    z
      .string()
      .min(1)
      .transform((from): z.output<typeof inputObjectSchema> => ({ from })),
    inputObjectSchema,
  ],
  "expected a path such as data, or { from: data, to: other/name }",
);
