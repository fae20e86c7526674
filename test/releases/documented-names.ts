/**
 * The names that the user docs of the releases show. A program that uses them keeps working, so remove one only together with
 * an upgrade step in the changelog. Each string is a list of words. The compiler checks the types, and
 * `documented-names.test.ts` the rest.
 */
import type * as Client from "@dekuper/client";
import type * as Node from "@dekuper/client/node";

export const wordsOf = (list: string): string[] => list.match(/\S+/g) ?? [];

/** Each command with its flags. The first entry has those of every command. */
export const COMMANDS: Readonly<Record<string, string>> = {
  "": "--market --key --json --events --verbose -y --yes --network --version",
  run: `--gpu --cpu --memory --storage --duration --budget --image --input --exclude-output --env
    --allow-host --ask-network --with --extra --apt --setup --rebuild --only --trust-saved --never
    --region --trust --interruptible --workers --keep --signal --managed --controller
    --controller-disk --share-bucket-login --name --slurm --after --save --dry-run --to -d --detach
    -q --quiet --stop-on-exit --resume --earlier --previous --replace --new --wait --sweep --metric
    --rerun --allow --image-torch --per-gpu --retries --hang --idle --max-parallel --only-failed
    --commands`,
  repeat: `--files --gpu --cpu --memory --storage --duration --budget --allow --image
    --exclude-output --env --allow-host --rebuild --only --never --region --trust --interruptible
    --workers --per-gpu --keep --signal --retries --hang --idle --managed --controller
    --controller-disk --share-bucket-login --name --after --dry-run --to -d --detach -q --quiet
    --stop-on-exit --replace --new --wait --sweep --max-parallel --metric --only-failed --rerun`,
  tune: `--gpu --cpu --memory --storage --duration --budget --image --input --exclude-output --env
    --allow-host --with --apt --setup --rebuild --only --trust-saved --never --region --trust
    --interruptible --workers --keep --signal --managed --controller --controller-disk
    --share-bucket-login --name --dry-run --to -d --detach -q --quiet --stop-on-exit --resume
    --earlier --previous --replace --new --wait --sweep --metric --rerun --model --recipe --epochs
    --learning-rate --batch-size --max-length --lora-rank --bits --validation-percent --text --label
    --prompt --answer --messages --system --ignore --where --test --format --sheet --combine-labels
    --encoding --skip-bad-rows --check --eject --merge-labels --allow --image-torch --per-gpu
    --retries --hang --idle --max-parallel --only-failed`,
  predict: `--gpu --cpu --memory --storage --duration --budget --image --env --allow-host --rebuild
    --only --trust-saved --never --region --trust --interruptible --name --dry-run --to -d --detach
    -q --quiet --stop-on-exit --resume --replace --new --wait --text --prompt --messages --sheet
    --encoding --skip-bad-rows --system-message --max-tokens --label --format --runners-up --allow`,
  export: `--gpu --cpu --memory --storage --duration --budget --image --env --allow-host --rebuild
    --only --trust-saved --never --region --trust --interruptible --name --dry-run --to -d --detach
    -q --quiet --stop-on-exit --resume --replace --new --wait --format --quantize --system-message
    --publish --public --allow`,
  plan: `--gpu --cpu --memory --storage --duration --budget --image --input --exclude-output --env
    --allow-host --ask-network --with --extra --apt --setup --rebuild --only --trust-saved --never
    --region --trust --interruptible --workers --keep --signal --managed --controller
    --controller-disk --share-bucket-login --name --slurm --after --save --resume --earlier
    --previous --wait --sweep --metric --rerun --allow --image-torch --per-gpu --retries --hang
    --idle --max-parallel --only-failed --commands`,
  approve: "--list --revoke --env --slurm --unattended --repeat --commands",
  gpus: "",
  shell: `--to --wait --cpu --memory --storage --budget --image --input --exclude-output --env
    --allow-host --ask-network --with --extra --apt --setup --rebuild --only --trust-saved --never
    --region --trust --interruptible --worker --gpu --duration --allow --image-torch`,
  notebook: `--to --wait --cpu --memory --storage --budget --image --input --exclude-output --env
    --allow-host --ask-network --with --extra --apt --setup --rebuild --only --trust-saved --never
    --region --trust --interruptible --port --gpu --duration --allow --image-torch`,
  status: "--state",
  app: "--port",
  list: "--all --project --name",
  ls: "",
  show: "--metric --payments --csv",
  logs: "-f --follow -n --tail --worker --supervisor",
  stats: "--worker",
  stacks: "--worker --all",
  attach: "-q --quiet -d --detach --metric",
  fetch: "--to --checkpoint --previous --earlier --newer",
  verify: "--receipt --strict --task --payer --extract",
  stop: "--all --now",
  delete: "",
  extend: "",
  move: "--to --from --trust",
  cp: "--worker",
  forward: "--worker",
  "ssh-config": "",
  "ssh-proxy": "",
  supervise: "",
  control: "",
  "volume list": "",
  "volume remove": "--project",
  "copies list": "",
  "copies clear": "",
  "account show": "",
  "account deposit": "--from",
  "account withdraw": "--to",
  "account statement": "--from --to --by-run --csv",
  "account key": "--export --import --rotate --collect",
  "allowance give": "--export",
  "allowance list": "--all",
  "allowance close": "--now",
  "trust show": "",
  "trust list": "",
  "trust add": "--endorser",
  "trust remove": "--endorser",
  "trust block": "",
  "trust reset": "",
  "endorsement add": "--for --note --owner --member",
  "endorsement revoke": "--note",
  "endorsement list": "--by",
  "market join": "--name",
  "market list": "",
  "market use": "",
  "market show": "--all",
  "market create": "--host --port --rpc-url --images --no-app --move --new-certificate",
  "market serve": "",
  "market backup": "--encrypt --no-encrypt",
  "market restore": "",
  "market allow": "--registry --ca --remove",
  "market invite": "--name --credits --monthly --node --expires --replace --list --revoke",
  "market members": "",
  "market remove": "",
  "market issue": "--coin --monthly",
  "market successor": "",
  "market take-over": "",
  "node join": "--name --gpu-rate --cpu-rate --address --kubeconfig",
  "node leave": "",
  "node share": "--group --user",
  "node unshare": "",
  "node serve": "",
  "node init": `--dir --kubeconfig --agent-image --name --region --owner --gpu-rate --cpu-rate --address`,
  "node start": "--config --create-key --check",
  "node price": "--config --gpu-rate --model --cpu-rate --reset",
  "node status": "--config",
  "node earnings": "--config --by --from --to --csv",
  "node why": "--config --from --to",
  "node drain": "--config --by --controllers",
  "node resume": "--config",
  "node doctor": "--config --kubeconfig --agent-image",
  "node backup": "--config",
  "node restore": "--config",
  "node withdraw": "--to",
  "node retire": "--abandon",
  "node successor": "",
  "node take-over": "",
  start: `--state --providers --light --kubernetes --rpc-url --deployer-key --kubeconfig
    --agent-image --image --private-host`,
  up: `--state --providers --light --kubernetes --rpc-url --deployer-key --kubeconfig
    --agent-image --image --private-host --dapp`,
  down: "--state",
  demo: `--state --providers --light --kubernetes --rpc-url --deployer-key --kubeconfig
    --agent-image --image --private-host --sample --task --keep`,
  completion: "",
};

export const TASK_FIELDS: string = `name template image command onRestart setup env envFile sendHubToken login resources
  resources.gpu resources.cpu resources.memory resources.storage resources.shm
  resources.isolation resources.cuda resources.interconnect resources.duration workers
  providers only never region interruptible grace signal inputs volumes project cache
  after keep network output output.maxSize output.exclude output.to output.folder
  output.publicLog checkpoints shards finalCheckpoint notify budget prepaid rate idle
  roles roles.*.replicas
  resources.capability perGpu hang retries minUtilization minUtilization.percent
  minUtilization.window allow`;

export const NODE_SETTINGS: string = `network rpcUrls stateDir keystore passwordFile password owner provider region
  rates.gpuHour rates.gpus rates.vCpuHour remoteControl consumers controllerSlots
  nodeSelector tolerations maxDuration ownerFirst maxNotice guestPriorityClass
  maxIdleGpuMemory runtimeClass rdma.resource rdma.devices rdma.network rdma.fabricLabel
  kubeconfig agentImage pullSecretFile userNamespaces awaitNetworkPolicy selfTest
  measureCopySpeed doctor.metadata doctor.outside cpuRequestShare imageHosts maxImageBytes
  maxInputBytes diskReserve diskOvercommit maxDownloadedBytes volumes.keep
  volumes.maxBytes internet.allow internet.sets internet.privateHosts internet.privateCa
  internet.proxy listen announce upnp relay.use relay.filesPerDay privatePeers stunServers
  tls.certFile tls.keyFile partsHost partsPort links.host links.port links.announce
  links.program settingsSecret httpHost httpPort pollInterval snapshotInterval
  gas.maxFeePerGas gas.replaceAfter keepFinishedPods logLevel
  releaseIdleAfter`;

export const ERROR_CODES: string = `TASK_FILE_INVALID TASK_FILE_MISSING UNIT_INVALID ENV_MISSING TASK_KEY_INVALID
  ENV_RESERVED INPUT_MISSING DATA_INVALID INPUT_CHANGED PATH_INVALID IMAGE_INVALID
  LOGIN_MISSING BUCKET_REFUSED IMAGE_NOT_FOUND CONFIG_INVALID USAGE INVITATION_INVALID
  INVITATION_REFUSED NETWORK_UNKNOWN NETWORK_MISMATCH CONTRACT_MISSING CHAIN_CHANGED
  RPC_UNAVAILABLE INSUFFICIENT_FUNDS INSUFFICIENT_GAS TRANSACTION_REVERTED
  TRANSACTION_STUCK GAS_CAP_REACHED NOT_FOUND NOT_ALLOWED WRONG_STATE ORDER_INVALID
  NO_NODE_FITS NODE_UNTRUSTED ENDORSEMENTS_UNREADABLE RUN_EXISTS VERSION_UNSUPPORTED
  PEER_UNREACHABLE BLOB_NOT_FOUND RESULT_INVALID RECEIPT_MISSING RECEIPT_INVALID
  RESULT_INCOMPLETE BLOB_CORRUPT BLOB_QUOTA READ_DENIED MESSAGE_INVALID PORT_CLOSED
  CLUSTER_UNREACHABLE CLUSTER_REFUSED OUTPUT_UNREADABLE KEYSTORE_INVALID LEADER_LOCK_HELD
  STATE_LOCKED STATE_DAMAGED PORT_TAKEN DISK_FULL SETUP_FAILED PART_MISSING
  COMPONENT_FAILED TIMED_OUT INTERNAL
  LAUNCH_REFUSED RUN_FAILED`;

/** Environment variables that the programs read, or set in a pod. */
export const VARIABLES: string = `DEKUPER_COMMAND DEKUPER_DEBIAN_MIRROR DEKUPER_DEBUG DEKUPER_INPUT_DIR DEKUPER_KEY
  DEKUPER_LIGHT_ISOLATION DEKUPER_LOOPBACK DEKUPER_MEMBERS DEKUPER_NETWORK
  DEKUPER_NODE_DIR DEKUPER_OUTPUT_DIR DEKUPER_PASSWORD_FILE DEKUPER_PROVIDER
  DEKUPER_PROVIDERS DEKUPER_REAL_GPUS DEKUPER_REGISTRY_PASSWORD DEKUPER_REGISTRY_USER
  DEKUPER_REPLICA DEKUPER_ROLE DEKUPER_RPC_URL DEKUPER_STATE DEKUPER_TASK_ID
  CHECKPOINT_DIR ON_RESTART NODE_RANK NNODES MASTER_ADDR
  DEKUPER_SLURM_COPY_GIB DEKUPER_ALLOW_UNISOLATED`;

/** The keys in each command's JSON, at any depth. */
export const JSON_KEYS = {
  error: "error code message details hint retryable",
  plan: `ratePerHour atMost prepaid balance shortfall lastsSeconds missing othersPerHour provider
    providers trust isTrusted reason endorser revokedBy source stranger node savesPerHour ways copy
    seconds cost bytes bytesPerSecond isResumed gpu offers unreachable fit size copyBytesPerSecond
    interruptible noticeSeconds declined freeAt command setup unusedPackageFiles maxOutputBytes
    access kind as grant warnings message resume changedInputs replacedFiles project volumes keep
    running problem controller waitSeconds roomBytes overtimeSeconds allowance coin feeHeadroom
    total margin needsConsent`,
  list: `id taskId name phase isActive state cost atMost paid timeLimitAt extendedSeconds end kind
    isFailure words queue position node provider expectedStartAt conditions type code message remedy
    since lease lastSuccessAt trust reason endorser secrets isFinal supervisor controller allowance
    ratePerHour isGone earlier isDelivered`,
  run: `command setup access warnings shortfall resume outcome exitCode outputPath ended reason by
    canResume advice cause change setting field flag argument value incidents kind stage rank count
    earlierSave privateFiles path bytes largest receiptPath receiptProblem snapshot isCut isSkipped
    step machineKeptUntil round isFinalSkipped skipped words expiring retention unconfirmed older`,
  show: `outsideCopy takenAt step location warnings snapshots kind figures nonFiniteFigures training
    cost runs id name startedAt end changes setting from to pace unit total secondsPerStep
    costPer1000Steps endsAt expectedCost unknownEnd overrun extendSeconds goodput seconds steps
    repeated stalled starting ending minimum restarts moving silent savedStep`,
  record: `resumes launchedWith env git commit branch changeCount uploads files digest downloads
    image imageDigest network python packages version manager isAdded url machine resources driver
    differences repeats`,
  "fetch RUN PATH": "files isSigned",
  delete: "deleted pending isDeleted",
  stacks: "workers pid frames line function thread place isStopped",
  "run --sweep": `sweep trials name values action reason canResume changedInputs unseenInputs
    stillRunning cost metric direction best folder value problem isActive outdated skipped canKeep
    isTied bestValue bestStep rankedBy averagedOver means mean deviation`,
  "run with roles": `roles name command fewest most offers price members member role folder budget`,
  tune: `data kind columns rows labels preview badRows warnings questions language ownSplit model
    verdict scores damaged path samplesPath usage validation metric curve deliveredStep head
    headVerdict confusions divergedStep overlap`,
  predict: `predictions predicted skipped truncated unfinished escaped csvPath jsonlPath accuracy
    macroF1 added`,
  export: `export verdict loss tuned exported rows sameTokens warnings path usage`,
  status: "runs gpu problem isRunning providers parts alerts unfetched",
  approve: "project approved revoked kind source",
  "logs --supervisor": "taskId name entries at message",
  gpus: `gpus gpuModel gpuMemoryMiB isSimulated isByNameOnly gpusPerMachine machines freeGpus
    isFreeShared ratePerHour gpuHour vCpuHour provider node region endorsedBy address name expiresAt
    workstations leases member since endsAt gap queue position startsAt isStarting isSilent nodes
    isDraining isBlocked protocol loadPercent memoryBytes use idleSince`,
  verify: `isVerified problems warnings verified changed missing unsigned unchecked results record`,
  "endorsement list": `total endorsements endorser subject kind owner status expiresAt changedAt note
    expiresSoon isChosen`,
  trust: `exists endorsers droppedEndorsers areEndorsementsRead file nodes isTrusted reason runs
    warnings acceptsStrangers`,
  "allowance list": "name address isClosed isOfFormerKey left spent running ratePerHour",
  "allowance close": "stopped amount coin locked refundProblem",
  "account deposit": "wasAlreadyPaid",
  "account statement": "spending cost runs allowance lines totals given returned moved",
  "market show": `kind deployment feeBps feeRecipient nodes recent tasks paid taskId consumer state leases
    cost timeline time transaction bills seconds ratePerHour fee isFeeExact refund address
    owner offer record completed stopped abandoned open free orders coverage from until
    extent`,
  "copies list": "copies bytes keptUntil",
  "--events": `event name taskId phase workers words isWarning condition message worker text answer
    error`,
} as const;

/** The values of each entry point. */
export const EXPORTS: Readonly<Record<string, string>> = {
  "@dekuper/client": `connect Dekuper DekuperError isDekuperError inferTask choosePicked createMarket
    createLinks warningsOf shortfallOf readCommitments fetchEarlier memorySink listVolumes
    removeVolumes signIn rotateKey moveBalance loadPickedTask locateVolumes findOffers
    startRun findRun listRuns watchRun replaceRun moveRun extendRun stopRun fetchRun
    findSavedWork resumeTask whyNotKept rerun deriveSpendingKey isSameWork parseNetwork
    readKeyFile writeKeyFile walletClientOf`,
  "@dekuper/client/node": "connect projectFiles readTaskFile createNodeLinks folderSink loadTask runFolder",
  "@dekuper/protocol": "readMetrics findCurves",
};

export type { Outcome, RunPhase, WorkerState } from "@dekuper/protocol";
export type { OracleConfig } from "../../oracle/src/index.ts";

/** The SDK's types, with the members that the docs use. */
export type DocumentedTypes = [
  Client.Advice["kind"],
  Client.Allowances["give" | "list" | "close" | "handOver"],
  Client.BrowserDekuper["run" | "attach" | "close"],
  Client.Dekuper["list" | "attach" | "findGroup" | "allowances" | "close"],
  Client.DekuperError["code" | "hint"],
  Client.Dekuper["delete" | "retryDeletions"],
  Client.DeletionReport["pending"],
  Client.Delivery["outputPath"],
  Client.EndKind,
  Client.Finding["kind" | "message"],
  Client.Phase,
  Client.PickedFile["path" | "blob"],
  Client.Proposal["price"],
  Client.Provenance["command" | "git" | "packages"],
  Client.RunDetails["cost" | "status" | "warnings"],
  Client.RunGroup["members" | "cost"],
  Client.RunHandle["events" | "result" | "overview" | "details" | "logs" | "metrics" | "advice"],
  Client.RunHandle["extend" | "move" | "stop" | "files"],
  Client.RunHandle["provenance" | "fetchFiles" | "stacks"],
  Client.RunOptions["by" | "onEvent"],
  Client.RunOverview["name" | "phase" | "isActive"],
  Client.RunResult["end" | "delivery" | "group"],
  Client.SomeFiles,
  Client.SomeFilesOptions,
  Client.StacksOfWorker,
  Client.SupervisorEvent["kind"],
  Node.ConnectOptions["network" | "key" | "formerKeys" | "onTakeover"],
  Node.NodeDekuper["plan" | "run" | "sweep" | "repeat"],
  Node.NodeDekuper["copies"]["list" | "expire" | "clear"],
  Node.TaskOptions["file" | "confirm" | "to" | "wait" | "resume" | "managed" | "controller"],
];

/** The names in Python's `dekuper`, each with its parameters. */
export const PYTHON: Readonly<Record<string, string>> = {
  plan: `file args gpu cpu memory storage workers budget image input exclude_output after allow_host
    with_packages extras apt setup duration env keep signal resume earlier previous only never
    region interruptible trust trust_saved managed controller controller_disk share_bucket_login
    slurm name per_gpu image_torch rebuild retries idle hang allow wait values max_parallel metric
    rerun only_failed`,
  run: `file args gpu cpu memory storage workers budget image input exclude_output after allow_host
    with_packages extras apt setup duration env to if_running wait keep signal resume earlier
    previous only never region interruptible trust trust_saved managed controller controller_disk
    share_bucket_login detach stop_on_exit slurm name per_gpu image_torch rebuild retries idle hang
    allow`,
  sweep: `file values args gpu cpu memory storage workers budget image input exclude_output after
    allow_host with_packages extras apt setup duration signal env to if_running only never region
    interruptible trust trust_saved managed controller controller_disk share_bucket_login
    stop_on_exit slurm resume rerun name per_gpu image_torch rebuild retries idle hang allow
    max_parallel metric only_failed`,
  run_commands: "commands file",
  repeat: "earlier args",
  compare: "one other metrics",
  list_runs: "project name",
  gpus: "",
  verify: "path receipt strict task payer extract",
  tune: "data",
  predict: `tuned file text prompt messages label sheet encoding format skip_bad_rows runners_up
    system_message max_tokens name gpu budget to wait`,
  export: "tuned",
  find: "",
  find_group: "",
  commit: "",
  copies: "",
  clear_copies: "",
  DekuperError: "",
  "Run.show": "",
  "Run.follow": "",
  "Run.wait": "check timeout",
  "Run.extend": "",
  "Run.move": "",
  "Run.stop": "",
  "Run.fetch": "",
  "Run.fetch_checkpoint": "",
  "Run.fetch_earlier": "",
  "Run.fetch_files": "paths to checkpoint",
  "Run.metrics": "",
  "Run.curves": "",
  "Run.stacks": "",
  "Run.stats": "",
  "Run.delete": "force",
  "Group.show": "",
  "Group.wait": "check timeout",
  "Group.stop": "",
  "Group.runs": "",
  "Group.extend": "",
  "Group.move": "",
  "Group.fetch": "",
  "Group.fetch_files": "paths to",
  "Group.delete": "force",
};

/** Python's names that need a pod's packages, by their module's file. */
export const PYTHON_IN_PODS: Readonly<Record<string, string>> = {
  "torch/__init__.py": "across",
  "torch/transformers.py": "AcrossCallback",
  "torch/lightning.py": "AcrossCallback",
  "pool/__main__.py": "connect serve",
};
