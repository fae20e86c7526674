// Shows the page that a worker serves at the path after the `#`, in an inner `srcdoc` frame. Wallet extensions identify a frame by its
// URL even if it is sandboxed, so a worker's scripts must never run in this document, whose URL is the app's.

// Only a sandbox has this origin. In the app's own, a worker's scripts could read the key.
if (self.origin === "null" && parent !== self)
  addEventListener("DOMContentLoaded", () => {
    const address = JSON.stringify(new URL(location.hash.slice(1), location.href)).replaceAll("<", "%3C");
    // The frame inherits the sandbox, which gives it an origin of its own, and the policy, which lets it navigate to no host.
    const frame = document.createElement("iframe");
    frame.title = document.title;
    frame.srcdoc = `<!doctype html><html lang="en"><script>(${showWorkerPage})(${address})</script>`;
    document.body.append(frame);
  });

/**
 * Runs in the inner frame, so it can use nothing else of this file. It replaces what loads anything, so that each request goes to the
 * app: see features/notebook/serve-frame.ts.
 * @param {string} startAddress
 */
function showWorkerPage(startAddress) {
  const start = new URL(startAddress);
  const app = parent.parent;
  document.head.append(Object.assign(document.createElement("base"), { href: start.href }));

  // Browsers deny this frame `navigator.clipboard`, but have no policy for the older API. SECURITY.md says what remains.
  const execCommand = document.execCommand.bind(document);
  Document.prototype.execCommand = (command, showsUi, value) =>
    (command === "insertText" || command === "selectAll") && execCommand(command, showsUi, value);

  /**
   * Returns the path of an address at the worker, or undefined for any other address.
   * @param {string | URL} address
   */
  function pathOf(address) {
    const url = new URL(address, start);
    return /^(http|ws)s?:$/.test(url.protocol) && url.host === start.host
      ? url.pathname + url.search
      : undefined;
  }

  /**
   * @param {object} message
   * @param {(answer: any) => void} onAnswer
   */
  function ask(message, onAnswer) {
    const { port1, port2 } = new MessageChannel();
    port1.onmessage = ({ data }) => onAnswer(data);
    app.postMessage(message, "*", [port2]);
    return port1;
  }

  const ownFetch = fetch;
  const MOST_REDIRECTS = 5;

  self.fetch = async (input, options) => {
    const request = new Request(input instanceof Request ? input : new URL(input, start), options);
    let path = pathOf(request.url);
    if (path === undefined) return ownFetch(request);
    let asked = {
      method: request.method,
      headers: [...request.headers],
      body: new Uint8Array(await request.arrayBuffer()),
    };
    for (let redirects = 0; ; redirects++) {
      const { error, status, headers, body } = await new Promise((resolve) =>
        ask({ ...asked, path }, resolve),
      );
      if (error !== undefined) throw new TypeError(error);
      const next = status >= 300 && status < 400 ? new Headers(headers).get("location") : null;
      path =
        next === null || redirects === MOST_REDIRECTS
          ? undefined
          : pathOf(new URL(next, new URL(path, start)));
      if (path === undefined) return new Response(body.length > 0 ? body : null, { status, headers });
      if (status < 307) asked = { ...asked, method: "GET", body: new Uint8Array() };
    }
  };

  const STATES = { CONNECTING: 0, OPEN: 1, CLOSING: 2, CLOSED: 3 };

  class WorkerSocket extends EventTarget {
    readyState = STATES.CONNECTING;
    protocol = "";
    binaryType = "blob";
    #channel;

    /**
     * @param {string | URL} url
     * @param {string | string[]} protocols
     */
    constructor(url, protocols = []) {
      super();
      this.url = String(url);
      this.#channel = ask(
        { kind: "socket", path: pathOf(url), protocols },
        ({ protocol, message, error }) => {
          if (this.readyState === STATES.CLOSED) return this.#channel.postMessage(null);
          if (protocol !== undefined) {
            Object.assign(this, { protocol, readyState: STATES.OPEN });
            this.#tell(new Event("open"));
          } else if (message === undefined) this.#end(error === undefined);
          else {
            const isBlob = typeof message !== "string" && this.binaryType === "blob";
            this.#tell(
              new MessageEvent("message", {
                data: isBlob ? new Blob([message]) : (message.buffer ?? message),
              }),
            );
          }
        },
      );
    }

    /** @param {string | ArrayBuffer | ArrayBufferView} data */
    send(data) {
      const bytes = ArrayBuffer.isView(data)
        ? data.buffer.slice(data.byteOffset, data.byteOffset + data.byteLength)
        : data;
      this.#channel.postMessage(typeof bytes === "string" ? bytes : new Uint8Array(bytes));
    }

    close() {
      if (this.readyState === STATES.CLOSED) return;
      this.#channel.postMessage(null);
      this.#end(true);
    }

    /** @param {boolean} wasClean */
    #end(wasClean) {
      this.readyState = STATES.CLOSED;
      setTimeout(() => this.#tell(new CloseEvent("close", { wasClean, code: wasClean ? 1000 : 1006 })));
    }

    /** @param {Event} event */
    #tell(event) {
      Reflect.get(this, `on${event.type}`)?.call(this, event);
      this.dispatchEvent(event);
    }
  }
  Object.assign(WorkerSocket.prototype, STATES);
  Object.assign(self, { WebSocket: Object.assign(WorkerSocket, STATES) });

  /** @param {string} address */
  async function blobAddressOf(address) {
    const answer = await fetch(address);
    if (!answer.ok) throw new Error(`${address}: ${answer.status}`);
    return URL.createObjectURL(await answer.blob());
  }

  /** @type {Promise<unknown>[]} Each ends when a script has run. */
  const loading = [];

  // Scripts, styles and images get their content as a blob, and still say where it is from.
  const { setAttribute } = Element.prototype;
  for (const [{ prototype }, name] of /** @type {const} */ ([
    [HTMLScriptElement, "src"],
    [HTMLLinkElement, "href"],
    [HTMLImageElement, "src"],
  ])) {
    /** @type {WeakMap<Element, string>} */
    const addresses = new WeakMap();
    /**
     * @this {Element}
     * @param {string} address
     */
    function load(address) {
      addresses.delete(this);
      if (address === "" || pathOf(address) === undefined) return setAttribute.call(this, name, address);
      const { href } = new URL(address, start);
      addresses.set(this, href);
      if (this instanceof HTMLScriptElement)
        loading.push(
          new Promise((done) => ["load", "error"].map((type) => this.addEventListener(type, done))),
        );
      blobAddressOf(href).then(
        (blob) => addresses.get(this) === href && setAttribute.call(this, name, blob),
        () => this.dispatchEvent(new Event("error")),
      );
    }
    Object.defineProperty(prototype, name, {
      set: load,
      get() {
        return addresses.get(this) ?? this.getAttribute(name) ?? "";
      },
    });
    prototype.setAttribute = function (attribute, value) {
      if (attribute === name) load.call(this, String(value));
      else setAttribute.call(this, attribute, value);
    };
  }

  // The fonts of formulas and icons stand in styles.
  const FONT = /(?<=url\(["']?)[^"')]+\.woff2?(?=["')])/g;
  /** @param {HTMLStyleElement} style */
  async function loadFonts(style) {
    const addresses = [...new Set(style.textContent.match(FONT))].filter(pathOf);
    const blobs = await Promise.all(addresses.map((address) => blobAddressOf(address).catch(() => "data:,")));
    if (addresses.length > 0)
      style.textContent = style.textContent.replace(
        FONT,
        (address) => blobs[addresses.indexOf(address)] ?? address,
      );
  }
  new MutationObserver((changes) => {
    for (const node of changes.flatMap(({ addedNodes }) => [...addedNodes]))
      if (node instanceof HTMLStyleElement) void loadFonts(node);
  }).observe(document.head, { childList: true });

  // A link to the worker would leave this page, so it downloads, or scrolls to its heading.
  addEventListener("click", async (event) => {
    const link = event.target instanceof Element ? event.target.closest("a[href]") : null;
    if (!(link instanceof HTMLAnchorElement) || event.defaultPrevented || pathOf(link.href) === undefined)
      return;
    event.preventDefault();
    if (link.getAttribute("href")?.startsWith("#"))
      return document.getElementById(decodeURIComponent(link.hash.slice(1)))?.scrollIntoView();
    const download = link.download || decodeURIComponent(link.pathname.replace(/.*\//, ""));
    Object.assign(document.createElement("a"), { download, href: await blobAddressOf(link.href) }).click();
  });

  // A page without an origin has no storage, no cookies and no history.
  for (const name of ["localStorage", "sessionStorage"]) {
    const items = new Map();
    const value = {
      getItem: (/** @type {string} */ key) => items.get(key) ?? null,
      setItem: (/** @type {string} */ key, /** @type {unknown} */ item) => void items.set(key, String(item)),
      removeItem: (/** @type {string} */ key) => void items.delete(key),
    };
    Object.defineProperty(self, name, { value });
  }
  Object.defineProperty(document, "cookie", { get: () => "", set: () => undefined });
  history.pushState = history.replaceState = () => undefined;

  const AUTOSAVE_INTERVAL_MS = 2_000;
  const jupyterLab = () => Reflect.get(self, "jupyterapp");
  let saving = Promise.resolve(true);

  /** Saves JupyterLab's changed documents, once the previous save has finished. Resolves to false if any could not be saved. */
  function saveDocuments() {
    saving = saving.then(async () => {
      const contexts = new Set(
        [...(jupyterLab()?.shell.widgets("main") ?? [])].map(({ context }) => context),
      );
      const changed = [...contexts].filter(
        (one) => one?.isReady && one.model.dirty && one.contentsModel?.writable,
      );
      const results = await Promise.allSettled(changed.map((context) => context.save()));
      return results.every(({ status }) => status === "fulfilled");
    });
    return saving;
  }

  // JupyterLab's own interval of two minutes is too long for a page that can close, and a run that can end, at any time.
  async function autosave() {
    const begun = performance.now();
    const hasFailed =
      jupyterLab()?.commands.isToggled("docmanager:toggle-autosave") && !(await saveDocuments());
    // Each failure opens a dialog, and a large notebook should not occupy the connection.
    const pauseMs = hasFailed ? Number.POSITIVE_INFINITY : 5 * (performance.now() - begun);
    setTimeout(autosave, AUTOSAVE_INTERVAL_MS + Math.min(pauseMs, 120_000));
  }
  void autosave();

  addEventListener("message", async ({ source, data, ports }) => {
    if (source === app && data === "save") ports[0]?.postMessage(await saveDocuments());
  });

  addEventListener("DOMContentLoaded", async () => {
    const page = new DOMParser().parseFromString(await (await fetch(start)).text(), "text/html");
    const config = page.getElementById("jupyter-config-data");
    if (config)
      config.textContent = JSON.stringify({ ...JSON.parse(config.textContent), exposeAppInBrowser: true });
    const scripts = [...page.scripts].filter(({ type }) => type !== "application/json");
    for (const element of [...scripts, ...page.querySelectorAll("link")]) element.remove();
    document.head.append(...page.head.children);
    document.body.replaceWith(page.body);
    // A parsed script never runs, so each gets a copy, in their order.
    for (const script of scripts) {
      const [copy, address] = [document.createElement("script"), script.getAttribute("src")];
      if (address === null) copy.text = script.text;
      else copy.src = address;
      document.head.append(copy);
      await loading.at(-1);
    }
    // As in any page, the scripts that these add delay its load.
    do {
      await Promise.all(loading.splice(0));
      await new Promise((next) => setTimeout(next));
    } while (loading.length > 0);
    dispatchEvent(new Event("load"));
  });
}
