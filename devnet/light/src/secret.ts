import { hash, randomBytes, timingSafeEqual } from "node:crypto";

/** Loopback ports are open to every account and to web pages, so each server of a light market asks for one of these. */
export const newSecret = (): string => randomBytes(16).toString("hex");

/** Compares in constant time. */
export const isSameSecret = (given: string | undefined, expected: string): boolean =>
  timingSafeEqual(hash("sha256", given ?? "", "buffer"), hash("sha256", expected, "buffer"));
