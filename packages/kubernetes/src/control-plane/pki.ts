import { generateKeyPairSync } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { runCommand } from "../machine/command.ts";
import { API_SERVICE_ADDRESS, type ClusterAddresses } from "../network/addresses.ts";

export const SERVICE_CIDR = "10.96.0.0/16";

/** Kubernetes' well-known users, by the file name of their certificates. */
export type Identity = "admin" | "controller-manager" | "scheduler" | `kubelet${string}` | "dns";

/** X.509 extensions of the certificate authority, and of the certificates that it signs. */
const AUTHORITY = ["basicConstraints=critical,CA:TRUE", "keyUsage=critical,keyCertSign,cRLSign"];
const LEAF = [
  "basicConstraints=critical,CA:FALSE",
  "keyUsage=critical,digitalSignature",
  "extendedKeyUsage=clientAuth,serverAuth",
];

interface Certificate {
  file: string;
  subject: string;
  alternativeNames?: string[];
}

type Machines = readonly { readonly name: string; readonly suffix: string }[];

function certificates(machines: Machines, addresses: ClusterAddresses): Certificate[] {
  const names = [
    "kubernetes",
    "kubernetes.default",
    "kubernetes.default.svc",
    "kubernetes.default.svc.cluster.local",
  ];
  return [
    {
      file: "apiserver",
      subject: "/CN=kube-apiserver",
      alternativeNames: [
        ...names.map((name) => `DNS:${name}`),
        `IP:${addresses.node}`,
        "IP:127.0.0.1",
        `IP:${API_SERVICE_ADDRESS}`,
      ],
    },
    { file: "admin", subject: "/O=system:masters/CN=admin" },
    { file: "controller-manager", subject: "/CN=system:kube-controller-manager" },
    { file: "scheduler", subject: "/CN=system:kube-scheduler" },
    { file: "dns", subject: "/CN=dekuper:dns" },
    ...machines.map(({ name, suffix }) => ({
      file: `kubelet${suffix}`,
      subject: `/O=system:nodes/CN=system:node:${name}`,
      alternativeNames: [`DNS:${name}`, `IP:${addresses.node}`],
    })),
  ];
}

/**
 * Creates missing keys: a certificate authority and a service-account key, which stay in the state folder,
 * and new certificates at each start, because the addresses may have changed.
 */
export async function createPki(dir: string, machines: Machines, addresses: ClusterAddresses): Promise<void> {
  mkdirSync(dir, { recursive: true, mode: 0o700 });
  const at = (file: string): string => join(dir, file);
  if (!existsSync(at("sa.pub"))) {
    await issue(at("ca"), "/CN=dekuper-ca", AUTHORITY);
    const { privateKey, publicKey } = generateKeyPairSync("ec", { namedCurve: "prime256v1" });
    writeFileSync(at("sa.key"), privateKey.export({ type: "pkcs8", format: "pem" }), { mode: 0o600 });
    writeFileSync(at("sa.pub"), publicKey.export({ type: "spki", format: "pem" }));
  }
  const issued = certificates(machines, addresses).map(({ file, subject, alternativeNames }) => {
    const names = alternativeNames ? [`subjectAltName=${alternativeNames.join(",")}`] : [];
    return issue(at(file), subject, [...LEAF, ...names], at("ca"));
  });
  await Promise.all(issued);
}

/** Writes `path.key` and `path.crt`. Without the path of a signer, the certificate signs itself. */
async function issue(path: string, subject: string, extensions: string[], signer?: string): Promise<void> {
  const key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"];
  const content = ["-days", "3650", "-subj", subject, ...extensions.flatMap((text) => ["-addext", text])];
  const signed = signer ? ["-CA", `${signer}.crt`, "-CAkey", `${signer}.key`] : [];
  const files = ["-keyout", `${path}.key`, "-out", `${path}.crt`];
  await runCommand("openssl", ["req", "-x509", ...key, ...content, ...signed, ...files]);
}

/** Returns a kubeconfig with embedded certificates, so that it can be copied anywhere on the machine. */
export function renderKubeconfig(dir: string, cluster: string, identity: Identity, server: string): string {
  const embedded = (file: string): string => readFileSync(join(dir, file)).toString("base64");
  const name = `${identity}@${cluster}`;
  return `apiVersion: v1
kind: Config
clusters:
- name: ${cluster}
  cluster:
    server: ${server}
    certificate-authority-data: ${embedded("ca.crt")}
users:
- name: ${name}
  user:
    client-certificate-data: ${embedded(`${identity}.crt`)}
    client-key-data: ${embedded(`${identity}.key`)}
contexts:
- name: ${name}
  context:
    cluster: ${cluster}
    user: ${name}
current-context: ${name}
`;
}
