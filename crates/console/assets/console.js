// Everything that pages do without a reload. Reading and forms work without this script.

const REFRESH_MS = 2000;
const DOUBLE_CLICK_MS = 2000;

/**
 * @template {Element} T
 * @param {string} selector
 * @param {new () => T} type
 * @param {ParentNode} within
 * @returns {T[]}
 */
const all = (selector, type, within = document) =>
  [...within.querySelectorAll(selector)].flatMap((element) => (element instanceof type ? [element] : []));

document.documentElement.classList.add("script");

// On a phone, the navigation is one row that scrolls.
for (const link of all(".side nav a[aria-current]", HTMLAnchorElement)) link.parentElement?.scrollTo(link.offsetLeft - innerWidth / 3, 0);

/**
 * Gives the cells of wide tables the labels of their columns, which the style sheet shows on a phone.
 * @param {Document} page
 */
function labelCells(page) {
  for (const table of all("table:not(.matrix *, .with-controls *)", HTMLTableElement, page)) {
    const labels = all("thead tr > *", HTMLTableCellElement, table).map((cell) =>
      cell.querySelector(":scope > .hidden") ? "" : ((cell.querySelector("a") ?? cell).textContent ?? ""),
    );
    if (labels.length <= 3 && !table.querySelector("thead h2")) continue;
    table.classList.add("stacked");
    for (const row of all(":is(tbody, tfoot) > tr", HTMLTableRowElement, table)) {
      let column = 0;
      for (const cell of row.cells) {
        if (cell.colSpan === 1) cell.dataset.label = labels[column] ?? "";
        column += cell.colSpan;
      }
    }
  }
}

labelCells(document);

for (const select of all("select[data-submits]", HTMLSelectElement)) {
  // With a keyboard, some browsers change the value at each arrow key. Then only Enter submits.
  let browsing = false;
  select.addEventListener("pointerdown", () => {
    browsing = false;
  });
  select.addEventListener("keydown", (event) => {
    browsing = event.key !== "Enter";
    if (!browsing) select.form?.requestSubmit();
  });
  select.addEventListener("change", () => browsing || select.form?.requestSubmit());
}

/** The forms that were just sent. A second click could reach another control node, which lacks the first one's result. */
const justSent = new WeakSet();

document.addEventListener("submit", (event) => {
  const form = event.target;
  if (!(form instanceof HTMLFormElement) || form.method !== "post") return;
  if (justSent.has(form)) return event.preventDefault();
  justSent.add(form);
  setTimeout(() => justSent.delete(form), DOUBLE_CLICK_MS);
});

for (const button of all("[data-copy]", HTMLButtonElement)) {
  button.addEventListener("click", async () => {
    const source = button.previousElementSibling;
    if (!source) return;
    getSelection()?.selectAllChildren(source);
    await navigator.clipboard.writeText(source.textContent ?? "");
    button.textContent = "Copied";
    setTimeout(() => button.replaceChildren("Copy"), 1500);
  });
}

for (const button of all("[data-theme]", HTMLButtonElement)) {
  button.addEventListener("click", () => {
    const { classList } = document.documentElement;
    const isDark = classList.contains("dark") || (!classList.contains("light") && matchMedia("(prefers-color-scheme: dark)").matches);
    classList.toggle("dark", !isDark);
    classList.toggle("light", isDark);
    // biome-ignore lint/suspicious/noDocumentCookie: the Cookie Store API needs HTTPS in some browsers.
    document.cookie = `tidegate-theme=${isDark ? "light" : "dark"}; Path=/; Max-Age=31536000; SameSite=Lax`;
  });
}

document.addEventListener("keydown", (event) => {
  const [search] = all("input[type=search]", HTMLInputElement);
  if (event.key === "/" && search && !document.activeElement?.matches("input, textarea, select")) {
    event.preventDefault();
    search.focus();
  }
});

/** Loads this page again and replaces its live parts. Trusted Types forbid `DOMParser`, so the request parses the page. */
function refresh() {
  if (document.hidden) return void setTimeout(refresh, REFRESH_MS);
  const request = new XMLHttpRequest();
  request.open("GET", location.href);
  request.responseType = "document";
  request.timeout = 15_000;
  request.addEventListener("loadend", () => {
    const fresh = request.status === 200 ? request.responseXML : null;
    if (fresh) labelCells(fresh);
    const isLive = Boolean(fresh?.querySelector("[data-live]"));
    document.getElementById("offline")?.toggleAttribute("hidden", isLive);
    for (const part of isLive ? all("[data-live], [data-follows]", HTMLElement) : []) {
      const next = fresh?.getElementById(part.id);
      if (next) update(part, next);
    }
    setTimeout(refresh, REFRESH_MS);
  });
  request.send();
}

/**
 * Makes `old` equal to `fresh` by changing only what differs, so that focus, scrolling and open tables stay as they are.
 * @param {Node} old
 * @param {Node} fresh
 */
function update(old, fresh) {
  if (old.isEqualNode(fresh)) return;
  // A form keeps what was typed into it, unless its row now shows something else.
  if (old instanceof HTMLFormElement && fresh instanceof HTMLFormElement && subject(old) === subject(fresh)) return;
  if (old instanceof HTMLFormElement || !(old instanceof Element && fresh instanceof Element && old.tagName === fresh.tagName)) {
    old.parentNode?.replaceChild(document.importNode(fresh, true), old);
    return;
  }
  for (const name of new Set([...old.getAttributeNames(), ...fresh.getAttributeNames()])) {
    const value = fresh.getAttribute(name);
    if (name === "open" || value === old.getAttribute(name)) continue;
    if (value === null) old.removeAttribute(name);
    else old.setAttribute(name, value);
  }
  const [before, after] = [[...old.childNodes], [...fresh.childNodes]];
  for (const [at, child] of after.entries()) {
    if (before[at]) update(before[at], child);
    else old.append(document.importNode(child, true));
  }
  for (const child of before.slice(after.length)) child.remove();
}

/**
 * What a form acts on.
 * @param {HTMLFormElement} form
 */
function subject(form) {
  const fields = all("[type=hidden]:not([name=nonce])", HTMLInputElement, form).map((input) => [input.name, input.value]);
  return JSON.stringify([form.getAttribute("action"), fields]);
}

if (document.querySelector("[data-live]")) setTimeout(refresh, REFRESH_MS);

/**
 * @typedef {{ role: string, content: string }} Message
 * @typedef {{ edge: string, requests: string, key: string, system: string, prompt: string }} Texts
 * @typedef {Texts & { parameters: object, isReply: boolean, signal: AbortSignal }} Run
 */

/** The turns that each column's model has completed. @type {WeakMap<HTMLElement, Message[]>} */
const conversations = new WeakMap();

/** Why a response has ended, where that is not the model's own choice. @type {Record<string, string>} */
const ENDINGS = {
  length: "Cut off: the limit of output tokens is reached. Reasoning counts toward it.",
  content_filter: "Stopped by a content filter.",
  error: "Cut off by an error.",
};

/**
 * Adds text to an output. It continues the last paragraph if that is of the same kind.
 * @param {HTMLElement} output
 * @param {string} kind `user`, `assistant`, `reasoning`, `refusal` or `ending`
 * @param {string} text
 */
function write(output, kind, text) {
  const last = output.lastElementChild;
  if (last?.className === kind) last.append(text);
  else output.append(Object.assign(document.createElement("p"), { className: kind, textContent: text }));
}

/**
 * Streams one model's response into its column of the playground.
 * @param {HTMLElement} column
 * @param {Run} run
 */
async function stream(column, { edge, requests, key, system, prompt, parameters, isReply, signal }) {
  const [model] = all("input", HTMLInputElement, column);
  const [output] = all("[data-output]", HTMLElement, column);
  const [link] = all("a", HTMLAnchorElement, column);
  /** @type {(name: string, text: string) => void} */
  const show = (name, text) => column.querySelector(`[data-figure=${name}]`)?.replaceChildren(text);
  for (const name of ["provider", "first", "total", "tokens", "cost"]) show(name, "–");
  const earlier = (isReply && conversations.get(column)) || [];
  const messages = [...earlier, { role: "user", content: prompt }];
  conversations.set(column, earlier);
  output.replaceChildren();
  if (earlier.length > 0) for (const { role, content } of messages) write(output, role, content);
  output.classList.remove("failed");
  link.hidden = true;
  if (!model.value) return;

  output.setAttribute("aria-busy", "true");
  const began = performance.now();
  const elapsed = () => `${((performance.now() - began) / 1000).toFixed(2)} s`;
  let reply = "";
  let hasBegun = false;
  let finishReason = "";
  try {
    const response = await fetch(`${edge}/v1/chat/completions`, {
      method: "POST",
      headers: { authorization: `Bearer ${key}`, "content-type": "application/json", "x-title": "Tidegate playground" },
      body: JSON.stringify({
        ...parameters,
        model: model.value,
        stream: true,
        messages: system ? [{ role: "system", content: system }, ...messages] : messages,
      }),
      signal,
    }).catch((error) => {
      throw signal.aborted ? error : new Error(`This browser cannot reach ${edge}. Check that the edge is running, and console.edge_url.`);
    });
    if (!response.ok || !response.body) throw new Error((await response.json()).error?.message ?? `HTTP ${response.status}`);
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    let rest = "";
    for (let read = await reader.read(); !read.done; read = await reader.read()) {
      const lines = (rest + read.value).split("\n");
      rest = lines.pop() ?? "";
      for (const line of lines.filter((line) => line.startsWith("data: {"))) {
        const chunk = JSON.parse(line.slice(6));
        if (chunk.error) throw new Error(chunk.error.message);
        const { delta = {}, finish_reason } = chunk.choices?.[0] ?? {};
        const texts = { reasoning: delta.reasoning ?? delta.reasoning_content, refusal: delta.refusal, assistant: delta.content };
        for (const [kind, text] of Object.entries(texts).filter(([, text]) => text)) {
          if (!hasBegun) show("first", elapsed());
          hasBegun = true;
          write(output, kind, text);
          if (kind !== "reasoning") reply += text;
          if (earlier.length > 0) output.scrollTop = output.scrollHeight;
        }
        finishReason = finish_reason ?? finishReason;
        if (chunk.provider) show("provider", chunk.provider);
        if (chunk.usage) show("tokens", `${chunk.usage.prompt_tokens} in, ${chunk.usage.completion_tokens} out`);
        if (chunk.usage?.cost !== undefined) show("cost", `$${chunk.usage.cost.toFixed(6)}`);
      }
    }

    show("total", elapsed());
    const ending = ENDINGS[finishReason] ?? (reply ? "" : "The response has no text.");
    if (ending) write(output, "ending", ending);
    // Providers reject a turn without text.
    if (reply) conversations.set(column, [...messages, { role: "assistant", content: reply }]);
    column.closest("form")?.querySelector("[data-reply]")?.removeAttribute("hidden");
    link.href = requests.replace("{id}", encodeURIComponent(response.headers.get("x-generation-id") ?? ""));
    link.hidden = !requests;
  } catch (error) {
    if (signal.aborted) return;
    output.classList.add("failed");
    write(output, "ending", error instanceof Error ? error.message : String(error));
  } finally {
    if (!signal.aborted) output.removeAttribute("aria-busy");
  }
}

/**
 * What a column shows and has said.
 * @typedef {{ model: string, messages: Message[], paragraphs: string[][], figures: string[], link: string }} SavedColumn
 */

/**
 * Keeps the conversations in the page's entry of the history, for Back. The key is never kept.
 * @param {HTMLFormElement} form
 */
function save(form) {
  /** @type {SavedColumn[]} */
  const columns = all("[data-column]", HTMLElement, form).map((column) => ({
    model: all("input", HTMLInputElement, column)[0].value,
    messages: conversations.get(column) ?? [],
    paragraphs: all("[data-output] p", HTMLElement, column).map((paragraph) => [paragraph.className, paragraph.textContent ?? ""]),
    figures: all("[data-figure]", HTMLElement, column).map((figure) => figure.textContent ?? ""),
    link: all("a:not([hidden])", HTMLAnchorElement, column)[0]?.href ?? "",
  }));
  history.replaceState({ columns }, "");
}

/**
 * @param {HTMLFormElement} form
 * @param {SavedColumn[]} columns
 */
function restore(form, columns) {
  for (const [at, { model, messages, paragraphs, figures, link }] of columns.entries()) {
    if (at >= all("[data-column]", HTMLElement, form).length) addColumn(form);
    const column = all("[data-column]", HTMLElement, form)[at];
    all("input", HTMLInputElement, column)[0].value = model;
    conversations.set(column, messages);
    for (const [kind, text] of paragraphs) write(all("[data-output]", HTMLElement, column)[0], kind, text);
    for (const [position, figure] of all("[data-figure]", HTMLElement, column).entries()) figure.replaceChildren(figures[position]);
    Object.assign(all("a", HTMLAnchorElement, column)[0], { href: link, hidden: !link });
    if (messages.length > 0) form.querySelector("[data-reply]")?.removeAttribute("hidden");
  }
}

/**
 * Adds an empty column with a model that no other has. The page is not loaded again, so the key stays.
 * @param {HTMLFormElement} form
 */
function addColumn(form) {
  const columns = all("[data-column]", HTMLElement, form);
  const column = columns[0].cloneNode(true);
  if (!(column instanceof HTMLElement)) return;
  const chosen = all("[data-column] input", HTMLInputElement, form).map((input) => input.value);
  const models = all("datalist option", HTMLOptionElement, form).map((option) => option.value);
  all("input", HTMLInputElement, column)[0].value = models.find((model) => !chosen.includes(model)) ?? "";
  column.querySelector("label span")?.replaceChildren(`Model ${columns.length + 1}`);
  for (const figure of all("[data-figure]", HTMLElement, column)) figure.replaceChildren("–");
  const [output] = all("[data-output]", HTMLElement, column);
  output.replaceChildren();
  output.removeAttribute("aria-busy");
  output.setAttribute("aria-label", `Response ${columns.length + 1}`);
  column.querySelector("a")?.setAttribute("hidden", "");
  columns.at(-1)?.after(column);
}

for (const form of all("form[data-edge]", HTMLFormElement)) {
  restore(form, history.state?.columns ?? []);
  let running = new AbortController();
  const stop = () => {
    running.abort();
    for (const output of all("[aria-busy]", HTMLElement, form)) {
      output.removeAttribute("aria-busy");
      write(output, "ending", "Stopped.");
    }
  };
  form.querySelector("[data-stop]")?.addEventListener("click", stop);
  for (const button of all("[data-add]", HTMLButtonElement, form)) {
    const isFull = () => all("[data-column]", HTMLElement, form).length >= Number(form.dataset.most);
    button.hidden = isFull();
    button.addEventListener("click", () => {
      addColumn(form);
      button.hidden = isFull();
    });
  }
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    stop();
    running = new AbortController();
    const [key] = all("#key", HTMLInputElement, form);
    const [prompt] = all("#prompt", HTMLTextAreaElement, form);
    const { edge = "", requests = "" } = form.dataset;
    const [system] = all("#system", HTMLTextAreaElement, form);
    const [effort] = all("#effort", HTMLSelectElement, form);
    const numbers = all("[data-parameter]", HTMLInputElement, form).filter((input) => input.value);
    const parameters = Object.fromEntries(numbers.map((input) => [input.dataset.parameter, input.valueAsNumber]));
    if (effort.value) parameters.reasoning_effort = effort.value;
    const isReply = Boolean(event.submitter?.hasAttribute("data-reply"));
    const texts = { edge, requests, key: key.value.trim(), system: system.value.trim(), prompt: prompt.value };
    const run = { ...texts, parameters, isReply, signal: running.signal };
    for (const column of all("[data-column]", HTMLElement, form)) stream(column, run).then(() => save(form));
  });
}
