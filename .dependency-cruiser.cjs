/** Imports go one way: protocol <- project <- client <- tune <- frontend and cli <- its plug-ins, and protocol <- oracle <- cli. */
const [protocol, project, client, tune, kubernetes, machine, provision] =
  "protocol project client tune kubernetes machine provision".split(" ").map((name) => `packages/${name}`);
const host = `${protocol}/src/node/host`;
const PLUGINS = ["lab/src/plugin.ts", "devnet/market/src/plugin.ts"];
const FOR_PLUGINS = [
  protocol,
  project,
  client,
  kubernetes,
  machine,
  provision,
  "oracle",
  "cli/src/plugin-api.ts",
];

const only = (from, allowed) => ({
  name: `${from}-imports-only-${allowed.join("-") || "nothing"}`,
  severity: "error",
  comment: `docs/internals/architecture.md: ${from} may import ${allowed.join(", ") || "no other workspace"}`,
  from: { path: `^${from}/`, pathNot: `^${from}/test/` },
  to: {
    path: "^(packages|oracle|cli|devnet|lab|frontend|bench|test|scripts)/",
    pathNot: [`^${from}/`, ...allowed.map((name) => `^${name}(/|$)`)],
  },
});

/** Lets each folder of `root` import only the folders listed before it. A folder that is not listed can import none of them. */
const layers = (root, names) => {
  const anyOf = (some) => `^${root}/(${some.join("|")})/`;
  const rule = {
    name: `layers-of-${root}`,
    severity: "error",
    comment: `from the bottom up: ${names.join(", ")}`,
  };
  return [
    ...names.slice(0, -1).map((name, index) => ({
      ...rule,
      from: { path: anyOf([name]) },
      to: { path: anyOf(names.slice(index + 1)) },
    })),
    { ...rule, from: { path: `^${root}/[^/]+/`, pathNot: anyOf(names) }, to: { path: anyOf(names) } },
  ];
};

/** The daemon's code that decides, and has no effects. */
const PLANNERS = "offers/plan/|leases/plan/|peers/mesh/sites";

module.exports = {
  forbidden: [
    {
      name: "no-circular",
      comment: "also through types: put what two files share into a third one",
      severity: "error",
      from: {},
      to: { circular: true },
    },
    { name: "no-unresolvable", severity: "error", from: {}, to: { couldNotResolve: true } },
    ...layers(
      `${client}/src`,
      "base model chain transport data task lease account run node entries".split(" "),
    ),
    ...layers(`${client}/src/task`, ["env", "sources", "inputs"]),
    ...layers(`${project}/src`, "base command slurm inference node entries".split(" ")),
    ...layers(`${tune}/src`, ["dataset", "recipes", "entries"]),
    ...layers(`${client}/src/lease`, "upload order resume watch move".split(" ")),
    ...layers(
      "oracle/src",
      "base config cluster storage chain peers offers leases monitoring startup".split(" "),
    ),
    ...layers(
      "oracle/src/storage",
      "journal sales logs chunks disk volumes downloads state-folder older-formats".split(" "),
    ),
    ...layers("oracle/src/leases", "result plan progress waste hang bucket".split(" ")),
    ...layers("oracle/src/monitoring", ["doctor", "console"]),
    ...layers(
      "frontend/features",
      "storage network key market wallet draft verify peers watch workers supervisor trust gpus notebook files recipe charts account shell manual landing explorer provide order submit tuned run runs".split(
        " ",
      ),
    ),
    only(protocol, []),
    only(project, [protocol]),
    only(client, [protocol, project]),
    only(tune, [protocol, project, client]),
    only("oracle", [protocol]),
    only(kubernetes, [host]),
    only(machine, []),
    only(provision, [protocol, kubernetes]),
    only("frontend", [protocol, project, client, tune]),
    only("cli", [protocol, project, client, tune, machine, "oracle", ...PLUGINS]),
    only("lab", FOR_PLUGINS),
    only("devnet/market", [...FOR_PLUGINS, "devnet/light"]),
    only("devnet/light", [host, kubernetes, machine, "oracle/src/cluster/objects"]),
    ...layers("cli/src", "base output standby context task runs commands program".split(" ")),
    ...layers("cli/src/commands", "account allowance app endorsement trust market node runs".split(" ")),
    {
      name: "a-package-is-used-through-its-entries",
      severity: "error",
      comment:
        "docs/internals/architecture.md: import `@dekuper/client/internal/SUBJECT`, and no file behind it",
      from: { path: "^(packages/[^/]+|cli|frontend|lab|devnet)/", pathNot: "/test/" },
      to: {
        path: "^packages/(project|client|tune)/src/",
        pathNot: ["^$1/", "/src/(node/)?(index\\.ts$|entries/)"],
      },
    },
    {
      name: "only-a-host-stores-run-records",
      severity: "error",
      comment:
        "packages/client/src/run/README.md: the command and the app read views, so that the stored format can change",
      from: { path: "^(cli|frontend|lab|devnet)/", pathNot: "^frontend/features/storage/|/test/" },
      to: {
        path: `^${client}/src/`,
        pathNot: `^${client}/src/(node/)?(index\\.ts$|entries/(?!run-records\\.))`,
      },
    },
    {
      name: "one-file-loads-the-plug-ins",
      severity: "error",
      from: { path: "^cli/src/", pathNot: "^cli/src/commands/plugins\\.ts$" },
      to: { path: PLUGINS },
    },
    {
      name: "one-file-loads-the-daemon",
      severity: "error",
      comment: "its package is optional, and slow to load",
      from: { path: "^cli/src/", pathNot: "^cli/src/commands/node/daemon\\.ts$" },
      to: { path: "^oracle/", dependencyTypesNot: ["type-only"] },
    },
    {
      name: "a-plan-is-pure",
      severity: "error",
      comment: "docs/internals/architecture.md: what decides has no effects",
      from: { path: `^oracle/src/(${PLANNERS})` },
      to: {
        path: `viem/actions|client-node|libp2p|^(node:)?(fs|net|http|sqlite|crypto)|^oracle/src/(?!${PLANNERS}|cluster/pools|cluster/unfit-image|cluster/lab-controller)`,
        dependencyTypesNot: ["type-only"],
      },
    },
    {
      name: "a-lease-part-knows-no-reconciler",
      severity: "error",
      comment: "oracle/src/leases/README.md: the reconciler puts these folders together",
      from: { path: "^oracle/src/leases/(result|plan|progress)/" },
      to: { path: "^oracle/src/leases/[^/]+$" },
    },
    {
      name: "components-know-no-market",
      severity: "error",
      comment: "frontend/README.md: ui/ knows nothing of the market",
      from: { path: "^frontend/ui/" },
      to: { path: "^frontend/(app|pages|features)/" },
    },
    {
      name: "the-browser-has-no-node",
      severity: "error",
      comment: "these packages run in the browser, except for their src/node",
      from: { path: "^packages/(protocol|project|client|tune)/src", pathNot: "^packages/[^/]+/src/node/" },
      to: { dependencyTypes: ["core"] },
    },
    {
      name: "the-browser-imports-no-node-part",
      severity: "error",
      from: {
        path: "^(packages/(protocol|project|client|tune)/src|frontend)/",
        pathNot: "^(packages/[^/]+/src/node|frontend/test)/",
      },
      to: { path: "^packages/[^/]+/src/node/" },
    },
  ],
  options: {
    doNotFollow: { path: "node_modules" },
    exclude: { path: "(^|/)(\\.next|types/ethers-contracts|artifacts)/" },
    tsPreCompilationDeps: true,
    enhancedResolveOptions: {
      exportsFields: ["exports"],
      conditionNames: ["import", "types", "default"],
      extensions: [".ts", ".tsx", ".mjs", ".js"],
    },
  },
};
