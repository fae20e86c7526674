/**
 * The fields of every message in Dekuper 0.1.0. Peers on that version reject any other field, so these lists must never
 * change.
 */

/** The allowed fields of an object, or of each object in an array. `true` means that the value passes through unchanged. */
export type MessageShape = true | { readonly [field: string]: MessageShape };

const shapeWithFields = (
  names: string,
  nested: Readonly<Record<string, MessageShape>> = {},
): MessageShape => ({
  ...Object.fromEntries(
    names
      .split(/\s+/)
      .filter(Boolean)
      .map((name) => [name, true]),
  ),
  ...nested,
});

const emptyShape = shapeWithFields("");
const leaseRefShape = shapeWithFields("taskId index");
const refusalShape = shapeWithFields("reason needs has");
const bundleShape = shapeWithFields("digest size takenAt");

const envelopeShape = shapeWithFields(
  "image minWorkers providers minProviders duration inputBytes network workers outputBytes isPrivate",
  {
    resources: shapeWithFields("gpus gpuModel vCpus memoryMiB storageMiB shmMiB isolation"),
    remoteInputs: shapeWithFields("from to privateBytes"),
  },
);

const statusShape = shapeWithFields("phase startedAt attempt workers lastLogAt fundedUntil", {
  checkpoint: bundleShape,
  traffic: shapeWithFields("sent received"),
  links: shapeWithFields("site isUp since sent received bytesPerSecond movedAt roundTripMs problem"),
  output: bundleShape,
  // The statement is signed, so no field can be removed from it.
  result: shapeWithFields("statement signature deliveryBytes"),
  left: refusalShape,
});

export const legacyChannelShapes = {
  hello: { request: shapeWithFields("consumer signature"), answer: emptyShape },
  offer: {
    request: shapeWithFields("", { envelope: envelopeShape }),
    answer: shapeWithFields("ratePerHour workers hasImage", {
      links: shapeWithFields("door uploadBytesPerSecond"),
      refused: refusalShape,
    }),
  },
  prepare: {
    request: shapeWithFields("index", {
      order: shapeWithFields("specDigest label duration prepaid"),
      envelope: envelopeShape,
      inputLinks: shapeWithFields("from first total query", {
        files: shapeWithFields("path size etag signature"),
      }),
    }),
    answer: shapeWithFields("isReady doing isQueued isLoading lacksData ratePerHour", {
      wantsLinks: shapeWithFields("from first"),
      refused: refusalShape,
    }),
  },
  quote: {
    request: leaseRefShape,
    answer: shapeWithFields("", {
      quote: shapeWithFields("ratePerHour expiry nonce r vs"),
      refused: refusalShape,
    }),
  },
  start: {
    request: shapeWithFields("taskId index key salt spec inputs checkpoint", {
      members: shapeWithFields("site node taskId index"),
    }),
    answer: statusShape,
  },
  status: { request: leaseRefShape, answer: statusShape },
  stop: { request: leaseRefShape, answer: statusShape },
  kept: { request: shapeWithFields("taskId index checkpoint"), answer: emptyShape },
  logs: { request: shapeWithFields("taskId index rank offset follow"), answer: shapeWithFields("offset") },
  parts: { request: shapeWithFields("tree"), answer: shapeWithFields("port identity key") },
  copy: {
    request: shapeWithFields("taskId index parts", { from: shapeWithFields("node port identity key") }),
    answer: emptyShape,
  },
  shell: {
    request: shapeWithFields("taskId index rank command session isAgain", {
      terminal: shapeWithFields("columns rows type"),
    }),
    answer: emptyShape,
  },
  dial: { request: shapeWithFields("taskId index rank port"), answer: emptyShape },
  stats: {
    request: shapeWithFields("taskId index rank"),
    answer: shapeWithFields("at cpuMs memoryBytes memoryLimitBytes diskBytes", {
      gpus: shapeWithFields("name loadPercent memoryBytes memoryLimitBytes"),
    }),
  },
  measure: {
    request: shapeWithFields("node"),
    answer: shapeWithFields("bytesPerSecond roundTripMs", { refused: refusalShape }),
  },
  link: {
    request: shapeWithFields("taskId index", { from: leaseRefShape }),
    answer: shapeWithFields("key door token hasFinished"),
  },
  put: { request: shapeWithFields("taskId index digest size"), answer: shapeWithFields("isThere") },
  get: { request: shapeWithFields("digest"), answer: shapeWithFields("size") },
} as const satisfies Record<string, { readonly request: MessageShape; readonly answer: MessageShape }>;

export const legacyHeartbeatShape = shapeWithFields("version node instanceId seq issuedAt freeGpus leases");

export const legacyErrorCodes: ReadonlySet<string> = new Set(
  `TASK_FILE_INVALID TASK_FILE_MISSING UNIT_INVALID ENV_MISSING TASK_KEY_INVALID ENV_RESERVED
  INPUT_MISSING INPUT_CHANGED PATH_INVALID IMAGE_INVALID LOGIN_MISSING BUCKET_REFUSED IMAGE_NOT_FOUND
  CONFIG_INVALID USAGE NETWORK_UNKNOWN NETWORK_MISMATCH CONTRACT_MISSING CHAIN_CHANGED RPC_UNAVAILABLE
  INSUFFICIENT_FUNDS INSUFFICIENT_GAS TRANSACTION_REVERTED TRANSACTION_STUCK GAS_CAP_REACHED NOT_FOUND
  NOT_ALLOWED WRONG_STATE ORDER_INVALID NO_NODE_FITS PEER_UNREACHABLE BLOB_NOT_FOUND RESULT_INVALID
  BLOB_CORRUPT BLOB_QUOTA READ_DENIED MESSAGE_INVALID PORT_CLOSED CLUSTER_UNREACHABLE CLUSTER_REFUSED
  OUTPUT_UNREADABLE KEYSTORE_INVALID LEADER_LOCK_HELD STATE_LOCKED PORT_TAKEN DISK_FULL SETUP_FAILED
  PART_MISSING COMPONENT_FAILED TIMED_OUT INTERNAL`.split(/\s+/),
);
