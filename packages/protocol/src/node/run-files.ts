/** The formats of the files in a result's `record/`. They may come from a colleague, so all that a repeat acts on is checked. */

import { z } from "zod";
import { inventorySchema } from "../sealed/inventory.ts";
import { pathProblem } from "../sealed/path.ts";
import { runNoteSchema } from "../task/note.ts";
import { taskFileSchema } from "../task-file/task-file.ts";

export const RUN_FILE_VERSION = 1;

const pathSchema = z.string().refine((path) => pathProblem(path) === undefined);
const natural = z.int().min(0);
const entry = { path: pathSchema, mode: natural.max(0o777) };
const foldersSchema = z.array(z.object(entry));

/** The first line of an archive's `inputs.jsonl`. Each other line is a file. */
export const listingHeadSchema = z.object({
  version: z.literal(1),
  links: z.array(z.object({ path: pathSchema, target: z.string(), rank: natural.optional() })),
  folders: foldersSchema,
  metadata: z
    .object({
      files: z.array(z.object({ ...entry, mtime: natural, data: z.string().regex(/^0x[0-9a-f]*$/) })),
      folders: foldersSchema,
    })
    .optional(),
});

export const listedFileSchema = z.object({
  ...entry,
  size: natural,
  mtime: natural,
  rank: natural.optional(),
  /** Set if the archive holds the file. */
  sha256: z.string().optional(),
  /** Otherwise, where it was on the machine that uploaded it. A result folder's archive does not say. */
  source: z.string().optional(),
  /** Set if a result folder's archive may hold it too. */
  isShareable: z.literal(true).optional(),
});
export type ListedFile = z.output<typeof listedFileSchema>;

const line = z.string().regex(/^\P{C}{0,1024}$/u);
const lines = z.array(line).max(1_000);
const { git, uploads, downloads, workers, resources } = runNoteSchema.shape;

/** The fields of `run.json` on which a repeat acts. */
export const runFileSchema = z.object({
  version: z.literal(RUN_FILE_VERSION),
  id: z.string().regex(/^0x[0-9a-f]{64}(-\d+)?$/),
  name: line,
  startedAt: z.number(),
  resumes: line.optional(),
  command: z.string(),
  setup: z.string().optional(),
  env: z.record(z.string(), z.string().nullable()),
  ...{ git, uploads, downloads },
  image: line,
  imageDigest: line.optional(),
  python: inventorySchema.shape.python,
  packages: inventorySchema.shape.packages.optional(),
  machine: z.object({
    ...{ workers, resources },
    providers: z.array(z.object({ node: line, name: line.optional(), gpu: line.optional() })),
    cpu: line.optional(),
    driver: line.optional(),
  }),
  task: z
    .object({
      file: taskFileSchema.refine(({ roles }) => roles === undefined),
      tool: line.optional(),
      imageCuda: line.optional(),
      isSteady: z.boolean(),
      digests: z.record(z.string(), z.string()),
      layout: z
        .object({
          projectPaths: lines,
          pythonPath: lines,
          environments: lines,
          sharedLinks: z.array(z.object({ path: pathSchema, target: line })),
        })
        .optional(),
      replica: z
        .object({
          group: taskFileSchema.shape.name,
          roles: lines,
          role: line,
          seat: natural,
          replicas: natural.optional(),
          budget: taskFileSchema.shape.budget,
        })
        .optional(),
    })
    .optional(),
});
