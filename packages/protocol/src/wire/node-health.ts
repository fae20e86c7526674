import type { z } from "zod";
import { openEnum } from "../base/codecs.ts";

/**
 * What a node tells everybody about its health. Only its owner can read the cause.
 * - `healthy`: it takes orders, though all its GPUs may be rented
 * - `degraded`: a fault keeps it from taking orders, or from selling some of its GPUs
 * - `draining`: its owner has stopped new orders
 */
export const nodeHealthSchema = openEnum(["healthy", "degraded", "draining"]);
export type NodeHealth = z.output<typeof nodeHealthSchema>;
