import { createHmac, hash } from "node:crypto";

/**
 * Returns a function that signs another path like `sample`, a URL that the AWS SDK has presigned with Signature Version 4.
 * The SDK runs its whole middleware stack for each URL, and a managed sweep needs up to a million of them.
 * `headers` has the values of the signed headers other than `host`.
 */
export function signerLike(
  sample: URL,
  method: "GET" | "PUT",
  secretAccessKey: string,
  headers: Readonly<Record<string, string>>,
): (path: string) => string {
  const parameter = (name: string): string => sample.searchParams.get(`X-Amz-${name}`) ?? "";
  const scope = parameter("Credential").split("/").slice(-4);
  const key = scope.reduce(
    (parent: Buffer, part) => createHmac("sha256", parent).update(part).digest(),
    Buffer.from(`AWS4${secretAccessKey}`),
  );
  const query = sample.search
    .slice(1)
    .split("&")
    .filter((pair) => !pair.startsWith("X-Amz-Signature="))
    .sort();
  const names = parameter("SignedHeaders");
  const lines = names.split(";").map((name) => `${name}:${name === "host" ? sample.host : headers[name]}`);
  const afterPath = [query.join("&"), ...lines, "", names, "UNSIGNED-PAYLOAD"].join("\n");
  const prefix = [parameter("Algorithm"), parameter("Date"), scope.join("/")].join("\n");
  return (path) =>
    createHmac("sha256", key)
      .update(`${prefix}\n${hash("sha256", `${method}\n${path}\n${afterPath}`)}`)
      .digest("hex");
}
