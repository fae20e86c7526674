import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type IncomingMessage } from "node:http";
import type { AddressInfo } from "node:net";
import { it } from "node:test";
import { NO_COPY } from "@dekuper/protocol";
import { checkCheckpointBucket } from "../../src/node/bucket/checkpoints.ts";

it("a checkpoint bucket that refuses a provider's kind of upload is found out before the order", async (t) => {
  const requests: IncomingMessage[] = [];
  const server = createServer((request, answer) => {
    answer.statusCode = requests.push(request) === 1 ? 503 : 400;
    answer.end("<Error><Code>InvalidRequest</Code><Message>A checksum is required.</Message></Error>");
  }).listen(0, "127.0.0.1");
  t.after(() => server.close());
  await once(server, "listening");
  const env = {
    AWS_ENDPOINT_URL: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    AWS_ACCESS_KEY_ID: "someone",
    AWS_SECRET_ACCESS_KEY: "secret",
    AWS_EC2_METADATA_DISABLED: "true",
    HOME: "/nonexistent",
  };
  await assert.rejects(checkCheckpointBucket("s3://locked/runs", env), {
    code: "BUCKET_REFUSED",
    message:
      "s3://locked/runs/.dekuper-preflight: a presigned upload failed: InvalidRequest: A checksum is required.",
  });
  assert.equal(requests.length, 2);
  for (const { method, url = "", headers } of requests) {
    assert.deepEqual(
      [method, headers.authorization, headers[NO_COPY.name]],
      ["PUT", undefined, NO_COPY.value],
    );
    assert.match(url, /X-Amz-Signature=[0-9a-f]{64}/);
  }
});
