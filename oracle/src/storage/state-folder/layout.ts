import type { OracleConfig } from "../../config/schema.ts";

/** The locations of the files that go into a node's backup. */
export type NodeFiles = Pick<OracleConfig, "stateDir" | "keystore" | "passwordFile">;

/**
 * A backup is a tar archive of the state folder plus these two files. The keystore is written last, so its presence shows
 * that the archive is complete.
 */
export const PASSWORD_ENTRY = "key/password";
export const KEYSTORE_ENTRY = "key/keystore.json";

/** The subfolder of the state folder where backups are assembled and unpacked. */
export const BACKUPS_FOLDER = "backups";
/** The name prefix of temporary folders that a backup or restore is still writing. */
export const DRAFT_PREFIX = "draft-";
