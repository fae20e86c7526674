// Turns bytes from a page into a download, so that no result must fit into memory: see ui/save-stream.ts.
const offered = new Map();

addEventListener("install", () => skipWaiting());

addEventListener("message", ({ data, ports: [port] }) => {
  if (port === undefined) return; // it only keeps this worker awake
  offered.set(data.url, { name: data.name, port });
  port.postMessage("ready");
});

addEventListener("fetch", (event) => {
  const { name, port } = offered.get(event.request.url) ?? {};
  if (!offered.delete(event.request.url)) return;
  const body = new ReadableStream({
    async pull(controller) {
      port.postMessage("more");
      const { data } = await new Promise((resolve) => {
        port.onmessage = resolve;
      });
      if (data.failed) controller.error(new Error("The download failed."));
      else if (data.done) controller.close();
      else controller.enqueue(data.value);
    },
    cancel: () => port.postMessage("cancel"),
  });
  // Always an attachment: a run's file must never open in the origin that holds the key.
  const headers = {
    "content-type": "application/octet-stream",
    "content-disposition": `attachment; filename*=UTF-8''${encodeURIComponent(name).replaceAll("'", "%27")}`,
    "x-content-type-options": "nosniff",
  };
  event.respondWith(new Response(body, { headers }));
});
