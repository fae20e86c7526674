import type { OracleConfig } from "../config/schema.ts";

/** Where a node keeps what a backup holds. */
export type NodeFiles = Pick<OracleConfig, "stateDir" | "keystore" | "passwordFile">;

/** A backup is a tar archive of the state folder with these two files. The keystore comes last, and so shows that it is whole. */
export const PASSWORD = "key/password";
export const KEYSTORE = "key/keystore.json";

/** The folder in the state folder in which backups are put together and taken apart. */
export const WORK = "backups";
/** Prefix of its folders that a command is still writing. */
export const DRAFT = "draft-";
