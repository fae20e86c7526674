/**
 * The fields of every message in Dekuper 0.1.0. Peers on that version reject any other field, so these lists must never
 * change.
 */

/** The allowed fields of an object, or of each object in an array. `true` means that the value passes through unchanged. */
export type Shape = true | { readonly [field: string]: Shape };

const fields = (names: string, nested: Readonly<Record<string, Shape>> = {}): Shape => ({
  ...Object.fromEntries(
    names
      .split(/\s+/)
      .filter(Boolean)
      .map((name) => [name, true]),
  ),
  ...nested,
});

const nothing = fields("");
const lease = fields("taskId index");
const refusal = fields("reason needs has");
const bundle = fields("digest size takenAt");

const envelope = fields(
  "image minWorkers providers minProviders duration inputBytes network workers outputBytes isPrivate",
  {
    resources: fields("gpus gpuModel vCpus memoryMiB storageMiB shmMiB isolation"),
    remoteInputs: fields("from to privateBytes"),
  },
);

const status = fields("phase startedAt attempt workers lastLogAt fundedUntil", {
  checkpoint: bundle,
  traffic: fields("sent received"),
  links: fields("site isUp since sent received bytesPerSecond movedAt roundTripMs problem"),
  output: bundle,
  // The statement is signed, so no field can be removed from it.
  result: fields("statement signature deliveryBytes"),
  left: refusal,
});

export const releasedChannels = {
  hello: { request: fields("consumer signature"), answer: nothing },
  offer: {
    request: fields("", { envelope }),
    answer: fields("ratePerHour workers hasImage", {
      links: fields("door uploadBytesPerSecond"),
      refused: refusal,
    }),
  },
  prepare: {
    request: fields("index", {
      order: fields("specDigest label duration prepaid"),
      envelope,
      inputLinks: fields("from first total query", { files: fields("path size etag signature") }),
    }),
    answer: fields("isReady doing isQueued isLoading lacksData ratePerHour", {
      wantsLinks: fields("from first"),
      refused: refusal,
    }),
  },
  quote: {
    request: lease,
    answer: fields("", { quote: fields("ratePerHour expiry nonce r vs"), refused: refusal }),
  },
  start: {
    request: fields("taskId index key salt spec inputs checkpoint", {
      members: fields("site node taskId index"),
    }),
    answer: status,
  },
  status: { request: lease, answer: status },
  stop: { request: lease, answer: status },
  kept: { request: fields("taskId index checkpoint"), answer: nothing },
  logs: { request: fields("taskId index rank offset follow"), answer: fields("offset") },
  parts: { request: fields("tree"), answer: fields("port identity key") },
  copy: {
    request: fields("taskId index parts", { from: fields("node port identity key") }),
    answer: nothing,
  },
  shell: {
    request: fields("taskId index rank command session isAgain", { terminal: fields("columns rows type") }),
    answer: nothing,
  },
  dial: { request: fields("taskId index rank port"), answer: nothing },
  stats: {
    request: fields("taskId index rank"),
    answer: fields("at cpuMs memoryBytes memoryLimitBytes diskBytes", {
      gpus: fields("name loadPercent memoryBytes memoryLimitBytes"),
    }),
  },
  measure: { request: fields("node"), answer: fields("bytesPerSecond roundTripMs", { refused: refusal }) },
  link: { request: fields("taskId index", { from: lease }), answer: fields("key door token hasFinished") },
  put: { request: fields("taskId index digest size"), answer: fields("isThere") },
  get: { request: fields("digest"), answer: fields("size") },
} as const satisfies Record<string, { readonly request: Shape; readonly answer: Shape }>;

export const releasedHeartbeat = fields("version node instanceId seq issuedAt freeGpus leases");

export const releasedErrorCodes: ReadonlySet<string> = new Set(
  `TASK_FILE_INVALID TASK_FILE_MISSING UNIT_INVALID ENV_MISSING TASK_KEY_INVALID ENV_RESERVED
  INPUT_MISSING INPUT_CHANGED PATH_INVALID IMAGE_INVALID LOGIN_MISSING BUCKET_REFUSED IMAGE_NOT_FOUND
  CONFIG_INVALID USAGE NETWORK_UNKNOWN NETWORK_MISMATCH CONTRACT_MISSING CHAIN_CHANGED RPC_UNAVAILABLE
  INSUFFICIENT_FUNDS INSUFFICIENT_GAS TRANSACTION_REVERTED TRANSACTION_STUCK GAS_CAP_REACHED NOT_FOUND
  NOT_ALLOWED WRONG_STATE ORDER_INVALID NO_NODE_FITS PEER_UNREACHABLE BLOB_NOT_FOUND RESULT_INVALID
  BLOB_CORRUPT BLOB_QUOTA READ_DENIED MESSAGE_INVALID PORT_CLOSED CLUSTER_UNREACHABLE CLUSTER_REFUSED
  OUTPUT_UNREADABLE KEYSTORE_INVALID LEADER_LOCK_HELD STATE_LOCKED PORT_TAKEN DISK_FULL SETUP_FAILED
  PART_MISSING COMPONENT_FAILED TIMED_OUT INTERNAL`.split(/\s+/),
);
