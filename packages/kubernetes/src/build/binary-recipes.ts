import { join } from "node:path";
import { fileURLToPath } from "node:url";

/** One Go module of ours and what is built from it. */
export interface BinaryRecipe {
  name: string;
  /** Holds go.mod, go.sum and sometimes main.go. */
  moduleDir: string;
  packages: string[];
  tags: string;
  /** Assignments by the linker, as `path.Name=value`. */
  variables: string[];
  cgo: boolean;
  /** Whether to compile without inlining and debug data, for a program that computes little. Default: false. */
  compilesFast?: boolean;
  /** Whether the compiler must save memory rather than time. Default: false. */
  isHuge?: boolean;
  /** Names of the built program. All names after the first are links to it. */
  programs: string[];
  links: string[];
}

const BINARIES = fileURLToPath(new URL("../../binaries", import.meta.url));
const COMPONENT_VERSION = "k8s.io/component-base/version";
const CLIENT_VERSION = "k8s.io/client-go/pkg/version";
const CONTAINERD = "github.com/containerd/containerd/v2";
const CNI = "github.com/containernetworking/plugins/plugins";

/** The distribution `conda` builds it only if it cannot use Debian's. */
export const CONTAINERD_RECIPE: BinaryRecipe = {
  name: "containerd",
  moduleDir: join(BINARIES, "runtime", "containerd"),
  packages: [
    `${CONTAINERD}/cmd/containerd`,
    `${CONTAINERD}/cmd/containerd-shim-runc-v2`,
    `${CONTAINERD}/cmd/ctr`,
  ],
  tags: "no_btrfs no_zfs no_devmapper no_tracing nri_no_wasm",
  compilesFast: true,
  variables: [`${CONTAINERD}/version.Version=v2.4.4`],
  cgo: false,
  programs: ["containerd", "containerd-shim-runc-v2", "ctr"],
  links: [],
};

/** What stands in for NVIDIA's programs, and the other wrappers of runc. */
export const GPU_RECIPE: BinaryRecipe = {
  name: "gpus",
  moduleDir: join(BINARIES, "gpus"),
  packages: ["./cmd/nvidia-runtime", "./cmd/nvidia-smi", "./cmd/sharing-runc", "./cmd/tmpfs-runc"],
  tags: "",
  compilesFast: true,
  variables: [],
  cgo: false,
  programs: ["nvidia-runtime", "nvidia-smi", "sharing-runc", "tmpfs-runc"],
  links: [],
};

/** The recipes of the distribution `source`, the slowest first. Each go.mod pins the versions; the two constants only report them. */
export const BINARY_RECIPES: readonly BinaryRecipe[] = [
  {
    name: "control-plane",
    moduleDir: join(BINARIES, "control-plane"),
    packages: ["."],
    tags: "",
    variables: [COMPONENT_VERSION, CLIENT_VERSION].flatMap((path) => [
      `${path}.gitVersion=v1.38.0`,
      `${path}.gitMajor=1`,
      `${path}.gitMinor=38`,
    ]),
    cgo: false,
    compilesFast: true,
    isHuge: true,
    programs: ["dekuper-kubernetes"],
    links: [
      "etcd",
      "coredns",
      "kube-apiserver",
      "kube-controller-manager",
      "kube-scheduler",
      "kubelet",
      "kubectl",
    ],
  },
  CONTAINERD_RECIPE,
  {
    name: "runc",
    moduleDir: join(BINARIES, "runtime", "runc"),
    packages: ["github.com/opencontainers/runc"],
    tags: "seccomp",
    variables: [],
    cgo: true,
    programs: ["runc"],
    links: [],
  },
  {
    name: "cni-plugins",
    moduleDir: join(BINARIES, "runtime", "cni-plugins"),
    packages: [`${CNI}/main/ptp`, `${CNI}/main/loopback`, `${CNI}/ipam/host-local`],
    tags: "",
    variables: [],
    cgo: false,
    programs: ["ptp", "loopback", "host-local"],
    links: [],
  },
];

/** The standard library keeps the usual flags, so that all recipes share it in Go's cache. */
const FAST = ["-gcflags=all=-l -dwarf=false", "-gcflags=std="];

function compilerArguments({ tags, compilesFast }: BinaryRecipe): string[] {
  return [...(tags ? ["-tags", tags] : []), ...(compilesFast ? FAST : [])];
}

/** Arguments of `go list` that print each package of a recipe with its module's version and whether it must be compiled. */
export function listArguments(recipe: BinaryRecipe): string[] {
  const format = "{{.ImportPath}} {{with .Module}}{{.Version}}{{end}} {{.Stale}}";
  const flags = ["-mod=readonly", "-trimpath", ...compilerArguments(recipe)];
  return ["list", ...flags, "-deps", "-f", format, ...recipe.packages];
}

/** Arguments of `go build` that build a recipe into `output`. They change neither go.mod nor go.sum. */
export function buildArguments(recipe: BinaryRecipe, output: string): string[] {
  const single = recipe.programs.length === 1 ? recipe.programs[0] : undefined;
  return [
    "build",
    "-mod=readonly",
    "-trimpath",
    "-buildvcs=false",
    ...compilerArguments(recipe),
    "-ldflags",
    ["-s", "-w", ...recipe.variables.map((variable) => `-X ${variable}`)].join(" "),
    "-o",
    single ? join(output, single) : `${output}/`,
    ...recipe.packages,
  ];
}
