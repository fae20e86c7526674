import {
  closedTo,
  destinationSchema,
  endpointSchema,
  MAX_LONG_GRACE_SECONDS,
  namesOf,
  networkSchema,
  typedAddress,
} from "@dekuper/protocol";
import { Secret } from "@dekuper/protocol/node";
import { z } from "zod";
import { parsePrivateHost, privateCaSchema, privateHostsSchema } from "./private-hosts.ts";
import {
  durationSchema,
  hourlyPriceSchema,
  ipRangeSchema,
  normalizeGpuPrices,
  peerAddressSchema,
  pinnedImageSchema,
  portSchema,
  proxyUrlSchema,
  secondsSchema,
  sizeOrPercentSchema,
  sizeSchema,
  weiAmountSchema,
} from "./values.ts";

export const DEFAULT_CHUNK_STORE_PORT = 4_003;

const probeTargetsSchema = z.array(endpointSchema).optional();

/**
 * Every setting of the daemon, with its type, default and description. Validation, `--help` and the table in
 * docs/reference/node-settings.md all come from this schema. `secret: true` marks values that are never printed.
 */
export const oracleConfigSchema = z.strictObject({
  network: z.union([z.string().min(1), networkSchema]).describe("Path of the network file, or its content."),
  rpcUrls: z
    .array(z.url("expected a URL"))
    .min(1)
    .optional()
    .describe(
      "RPCs to use instead of those in the network file. Default: `DEKUPER_RPC_URL`. The daemon believes an order if all RPCs that answer show it.",
    ),
  stateDir: z
    .string()
    .min(1)
    .describe("Folder for the journal, the encrypted chunks and the logs. Do not delete it."),
  keystore: z.string().min(1).describe("The operator's encrypted key (Web3 keystore, version 3)."),
  passwordFile: z.string().optional().describe("File with the keystore's password."),
  password: z
    .string()
    .transform((text) => new Secret(text))
    .optional()
    .meta({ secret: true })
    .describe("The keystore's password; better in the environment or a file."),
  owner: typedAddress.describe("Address that receives the earnings. Keep its key off this machine."),
  provider: z.string().min(1).max(40).describe("Your name as a provider, as consumers see it."),
  region: z.string().max(40).optional().describe("Where the machines are, such as `Berlin, DE`."),
  rates: z
    .strictObject({
      gpuHour: hourlyPriceSchema
        .prefault("0")
        .describe(
          "Price of a GPU for an hour, in tokens, such as `2.00`. It applies to the models that `gpus` does not name.",
        ),
      gpus: z
        .record(z.string(), hourlyPriceSchema)
        .transform(normalizeGpuPrices)
        .optional()
        .describe(
          "Prices by model, such as `{ H100: 2.50, A100 80GB: 1.40 }`. A machine whose GPUs have no price is not for sale.",
        ),
      vCpuHour: hourlyPriceSchema.describe("Price of a vCPU for an hour, in tokens, such as `0.01`."),
    })
    .describe("Prices of the node."),
  remoteControl: z
    .union([z.boolean(), z.literal("read-only")])
    .default(true)
    .describe(
      "Lets the owner's wallet inspect the node, change its prices and drain it from the app. `read-only` allows no changes.",
    ),
  consumers: z
    .array(typedAddress)
    .optional()
    .describe(
      "The only accounts that may order here, by the address that `dekuper account` shows them. Their open allowances may too. Default: all.",
    ),
  controllerSlots: z
    .int()
    .min(0)
    .default(4)
    .describe(
      "How many small controllers of managed runs pay only for their vCPU, and not for a share of their machine's GPUs.",
    ),
  releaseIdleAfter: z
    .int()
    .min(0)
    .default(1_800)
    .describe(
      "Seconds without load or input after which a shell or notebook is warned, if a run in the queue could start on its GPUs. A sixth of that time later, it is saved and released. 0: never.",
    ),
  nodeSelector: z
    .record(z.string(), z.union([z.string(), z.number(), z.boolean()]).transform(String))
    .default({})
    .describe("Labels that a machine must have to be for sale, such as `{ pool: rented }`."),
  tolerations: z
    .array(z.string().min(1))
    .default([])
    .describe("Keys of taints to tolerate on machines for sale, besides `nvidia.com/gpu`."),
  maxDuration: durationSchema("72h")
    .optional()
    .describe("The longest run, with its extensions, such as `72h`. Default: 30 days at a time."),
  ownerFirst: z
    .boolean()
    .default(false)
    .describe(
      "Lets your own pods preempt new runs. The node then serves only tasks that are `interruptible`.",
    ),
  maxNotice: durationSchema("2m")
    .refine((seconds) => seconds >= 10 && seconds <= MAX_LONG_GRACE_SECONDS, "expected 10s to 6h")
    .prefault("2m")
    .describe("With `ownerFirst`, the longest that your pod waits for a preempted run to save: 10s to 6h."),
  guestPriorityClass: z
    .string()
    .min(1)
    .default("dekuper-guest")
    .describe("With `ownerFirst`, the PriorityClass of the runs' pods. The chart creates one and sets this."),
  maxIdleGpuMemory: sizeSchema
    .prefault("1Gi")
    .describe("A GPU with more memory in use outside Kubernetes is not sold. `none` turns the check off."),
  runtimeClass: z
    .string()
    .optional()
    .describe(
      "RuntimeClass of pods with GPUs. Empty: none. Default: `nvidia` if the cluster has it and its handler.",
    ),
  rdma: z
    .strictObject({
      resource: z
        .string()
        .min(1)
        .describe("Sells RDMA with this resource of a device plugin, such as `rdma/ib`. Default: no RDMA."),
      devices: z.int().min(1).default(1).describe("How many of that resource a worker gets."),
      network: z.string().optional().describe("Multus network for the workers, as `NAMESPACE/NAME`."),
      fabricLabel: z
        .string()
        .optional()
        .describe("Label whose value is the same on the machines of one fabric. Default: all are on one."),
    })
    .optional()
    .describe("InfiniBand or RoCE for tasks that take whole machines. It bypasses network policies."),
  kubeconfig: z
    .string()
    .optional()
    .describe("Kubeconfig of the cluster. Default: the pod's own service account."),
  agentImage: pinnedImageSchema.describe(
    "Image of the pod agent, by digest. The cluster must be able to pull it.",
  ),
  pullSecretFile: z
    .string()
    .min(1)
    .optional()
    .describe(
      "File with the login for a private `agentImage`, in the format of Docker's `config.json`. It opens no other image.",
    ),
  userNamespaces: z
    .boolean()
    .default(true)
    .describe("Run pods in user namespaces if the cluster supports them."),
  awaitNetworkPolicy: z
    .boolean()
    .optional()
    .describe("Makes pods wait for their network policy even without `selfTest`. With it, they always do."),
  selfTest: z
    .boolean()
    .default(true)
    .describe(
      "Sell only while the cluster passes a test of its isolation. Only a local network can turn this off.",
    ),
  measureCopySpeed: z
    .boolean()
    .optional()
    .describe(
      "Time the copy of 256 MiB from a test pod, at the start and once a day, so that plans can price copies. Default: on, except on a local network.",
    ),
  doctor: z
    .strictObject({
      metadata: probeTargetsSchema.describe(
        "Metadata services, as `HOST:PORT`, that the doctor's task tries to reach. Default: those of the large clouds.",
      ),
      outside: probeTargetsSchema.describe(
        "Other addresses that it tries. Default: two public resolvers. On a local network, both lists are empty.",
      ),
    })
    .optional()
    .describe("Where `dekuper node doctor` aims outside the cluster."),
  cpuRequestShare: z
    .number()
    .gt(0)
    .max(1)
    .default(1)
    .describe("Share of the ordered vCPUs that a pod requests from Kubernetes. Its limit stays as ordered."),
  imageHosts: z
    .array(z.string())
    .default([
      ...["docker.io", "ghcr.io", "quay.io", "nvcr.io", "registry.gitlab.com"],
      ...[
        "public.ecr.aws",
        "*.dkr.ecr.*.amazonaws.com",
        "gcr.io",
        "*.gcr.io",
        "*.pkg.dev",
        "mcr.microsoft.com",
        "*.azurecr.io",
      ],
    ])
    .describe("Registries that tasks may use. `*` stands for one name between dots."),
  maxImageBytes: sizeSchema.prefault("64Gi").describe("Maximum compressed size of a task's image."),
  maxInputBytes: sizeSchema
    .prefault("1024Ti")
    .describe("Maximum size of a task's inputs. Without it, only the disk limits them."),
  diskReserve: sizeOrPercentSchema
    .optional()
    .describe(
      "What stays free on the disk of `stateDir`, such as `10%` or `50Gi`. Default: 20% if the kubelet uses that disk too, else 1Gi.",
    ),
  diskOvercommit: z
    .number()
    .min(1)
    .default(1)
    .describe(
      "How many times the disk of `stateDir` is sold. With 1, each order reserves its inputs once, and twice the rest of its workers' `storage`.",
    ),
  maxDownloadedBytes: sizeSchema
    .optional()
    .describe(
      "Disk space for cached models, datasets and files from the Internet. It also limits one task's downloads. Default: half of the disk.",
    ),
  volumes: z
    .strictObject({
      keep: durationSchema("7d").prefault("7d").describe("How long a volume stays after its last use."),
      maxBytes: sizeSchema
        .optional()
        .describe(
          "Disk space for all volumes, such as `500Gi`, or `none`. One consumer's named volumes get a quarter of it. Default: a quarter of the disk.",
        ),
    })
    .prefault({})
    .describe("What the node keeps for consumers between runs: inputs, caches and named volumes."),
  internet: z
    .strictObject({
      allow: z
        .array(destinationSchema)
        .default(["*"])
        .describe("Hosts and sets of hosts that tasks may connect to if their file lists them. Empty: none."),
      sets: z
        .record(z.string().regex(/^[a-z][a-z0-9-]*$/), z.array(destinationSchema))
        .default({})
        .describe(
          "Your own sets of hosts in addition to the built-in ones, such as `{ mirror: [pypi.example.net] }`.",
        ),
      privateHosts: privateHostsSchema
        .optional()
        .describe(
          "Hosts of your own network that tasks may reach if their file allows the name, as `HOST` for port 443 or `HOST:PORT`. Default: none.",
        ),
      privateCa: privateCaSchema
        .optional()
        .meta({ secret: true })
        .describe(
          "Text of a PEM file with the authorities that sign for those hosts or for the proxy. Tasks that may reach one trust them.",
        ),
      proxy: proxyUrlSchema
        .optional()
        .meta({ secret: true })
        .describe(
          "The proxy through which tasks reach the Internet, as `http://HOST:PORT`. The daemon itself follows `HTTPS_PROXY`. Default: none.",
        ),
    })
    .superRefine(({ allow, sets, privateHosts = [] }, context) => {
      const open = namesOf([...allow, ...Object.keys(sets)], sets);
      const message = "expected a host that `internet.allow` or `internet.sets` includes";
      for (const [at, entry] of privateHosts.entries())
        if (closedTo([parsePrivateHost(entry).host], open) !== undefined)
          context.addIssue({ code: "custom", path: ["privateHosts", at], message });
    })
    .prefault({})
    .describe("What tasks may reach."),
  listen: z
    .array(peerAddressSchema)
    .min(1)
    .default(["/ip4/0.0.0.0/tcp/4001", "/ip4/0.0.0.0/tcp/4002/ws", "/ip4/0.0.0.0/udp/4001/webrtc-direct"])
    .describe("libp2p addresses to listen on."),
  announce: z
    .array(peerAddressSchema)
    .default([])
    .describe("Additional libp2p addresses to announce, such as a public address in front of NAT."),
  upnp: z
    .boolean()
    .default(false)
    .describe("Asks the router by UPnP to open the node's ports, and announces the router's address."),
  relay: z
    .strictObject({
      use: z
        .enum(["auto", "always", "never"])
        .default("auto")
        .describe(
          "When to be reached through other nodes. `auto`: if the node has no public address. Behind a firewall, choose `always`.",
        ),
      filesPerDay: sizeSchema
        .prefault("none")
        .describe(
          "How much file data this node relays per day for nodes without an open port, such as `100Gi`. Only consumers with a balance in the escrow can use it.",
        ),
    })
    .prefault({})
    .describe("Relays between consumers and nodes without an open port."),
  privatePeers: z
    .array(ipRangeSchema)
    .optional()
    .describe(
      "Ranges of your own network in which the daemon may connect to other nodes, such as `[10.8.0.0/24]`. Strangers can make it probe them. Default: none.",
    ),
  stunServers: networkSchema.shape.stunServers.describe(
    "STUN servers for WebRTC behind NAT, as `HOST:PORT`. Default: those of the network file, else Cloudflare's and Google's.",
  ),
  tls: z
    .strictObject({
      certFile: z
        .string()
        .min(1)
        .describe(
          "PEM file with the certificate and its chain. A renewed one is loaded within five minutes.",
        ),
      keyFile: z.string().min(1).describe("PEM file with its key."),
    })
    .optional()
    .describe("A certificate for a name in `announce`. With it, the WebSocket port also speaks `wss`."),
  partsHost: z
    .string()
    .optional()
    .describe("Host of the chunk store. Default: all addresses of the machine."),
  partsPort: portSchema
    .default(DEFAULT_CHUNK_STORE_PORT)
    .describe(
      "TCP port of the chunk store, over which consumers send and fetch files, and use ssh. 0: any free port.",
    ),
  links: z
    .strictObject({
      host: z.string().optional().describe("Host to listen on. Default: all addresses of the machine."),
      port: portSchema
        .default(4_004)
        .describe(
          "TCP port for connections between tasks' workers here and at other providers. 0: any free port.",
        ),
      announce: z
        .array(endpointSchema)
        .default([])
        .describe(
          "Addresses at which other providers reach this port, such as `203.0.113.7:4004`. Default: the hosts in `announce`, or those of the machine.",
        ),
      program: z
        .string()
        .optional()
        .describe(
          "Path of the program `internet`, which relays this traffic. It also serves as the chunk store if this package has none. Default: the one in this package.",
        ),
    })
    .prefault({})
    .describe("Links to other providers, for tasks that several providers run together."),
  settingsSecret: z
    .string()
    .regex(/^[a-z0-9-]+\/[a-z0-9.-]+$/, "expected NAMESPACE/NAME")
    .optional()
    .describe(
      "The Kubernetes secret that this file is mounted from, as `NAMESPACE/NAME`. The daemon follows it instead of the file. The chart sets it.",
    ),
  httpHost: z.string().default("127.0.0.1").describe("Host of /healthz, /readyz, /metrics and /status."),
  httpPort: portSchema.default(9_464).describe("Port of these pages. 0: any free port."),
  pollInterval: z
    .int()
    .min(50)
    .default(5_000)
    .describe("Milliseconds between two reads of the chain while no consumer is waiting."),
  snapshotInterval: secondsSchema
    .default(20)
    .describe("Seconds between two snapshots of a running task's files. A save may add one in between."),
  gas: z
    .strictObject({
      maxFeePerGas: weiAmountSchema.default("200000000000").describe("Maximum fee, in wei per gas."),
      replaceAfter: secondsSchema
        .default(30)
        .describe("Seconds after which the daemon sends an unmined transaction again with a higher fee."),
    })
    .prefault({})
    .describe("Limits for the cost of the node's transactions."),
  keepFinishedPods: z
    .boolean()
    .default(false)
    .describe("Keep finished pods for inspection (local networks)."),
  logLevel: z
    .enum(["debug", "info", "warn", "error"])
    .default("info")
    .describe("Minimum level of log messages."),
});

export type OracleConfig = z.infer<typeof oracleConfigSchema>;
export type OracleConfigInput = z.input<typeof oracleConfigSchema>;
