// Keeps a page current, says when it is not, and continues on another node. crm/console/streams.py is the other end.
"use strict";

const elsewhere = []; // the consoles of other nodes; the token in `hash` works once and only for minutes

{
  const SILENCE_MS = 8000; // a node sends a sign of life every 3 s
  const ANSWER_MS = 5000; // for the first byte from a node that was silent
  const ASK_MS = 2000; // between single updates, and between attempts while no node answers
  const SOCKET_AGAIN_MS = 60000; // after a proxy has refused a WebSocket
  const page = document.body.dataset;
  const banner = document.getElementById("link");
  const badge = document.getElementById("verdict");
  let verdict, probe, leaving = false;
  let currentAt = Date.now(); // when the page was last known to be true
  let troubleSince = 0;

  // --- showing ---------------------------------------------------------------------------------------------------------

  const CONTROLS = "a, button, input, select, summary";
  const heading = () => main.querySelector("h1")?.textContent;

  // Return a function that finds the same control after its part was replaced.
  function finder(control) {
    const id = control.closest("[id]").id;
    const name = (each) => `${each.tagName} ${each.name || each.getAttribute("href") || each.textContent}`;
    const alike = () => [...document.getElementById(id)?.querySelectorAll(CONTROLS) ?? []].filter((each) => name(each) === name(control));
    const place = alike().indexOf(control);
    return () => (control.id ? document.getElementById(id) : alike()[place]);
  }

  // Focus, entries and open details survive an update. Consent to a loss does not: it was given for the old plan.
  function update(change) {
    const focus = main.contains(document.activeElement) && finder(document.activeElement);
    const kept = [...main.querySelectorAll("input:not([type=hidden], [name=lose], [name=accept]), select, summary")].map((old) => [old, finder(old)]);
    const before = heading();
    change();
    for (const [old, find] of kept) {
      const fresh = !old.isConnected && find();
      if (!fresh) continue;
      if (old.matches("summary")) fresh.parentElement.open = old.parentElement.open;
      else if (old.type === "checkbox") fresh.checked = old.checked;
      else if (!fresh.options || [...fresh.options].some((each) => each.value === old.value)) fresh.value = old.value;
    }
    prepare(main);
    if (focus) focus()?.focus({ preventScroll: true });
    // Screen readers only announce changes within an element that stays.
    if (heading() !== before) document.getElementById("spoken").textContent = heading();
  }

  function replacePart(id, html) {
    const old = document.getElementById(id);
    const fresh = fragment(old?.matches("tbody, thead") ? `<table>${html}</table>` : html).getElementById(id);
    if (!old || !fresh) return;
    old.replaceWith(fresh);
    fresh.classList.add("fresh");
  }

  function element(tag, properties, ...children) {
    const made = Object.assign(document.createElement(tag), properties);
    made.append(...children);
    return made;
  }

  const hasEntries = () => Boolean(page.posted || document.querySelector("form[data-typed]"));
  const here = () => (page.posted ? "/" : location.pathname + location.search);
  const wayTo = ({ origin, hash }) => `${origin}/login?${new URLSearchParams({ next: here(), moving: page.user })}${hash}`;

  // Show the state in the frame. With a `title`, the page is not current, and loses its colours.
  function show({ health, word }, title = "", text = "", links = []) {
    document.title = `${word} · ${page.title}`;
    badge.className = `mark ${health}`;
    badge.textContent = word;
    document.body.classList.toggle("stale", Boolean(title));
    for (const each of main.querySelectorAll(".headline:not([data-cluster])")) {
      each.classList.replace(...(title ? ["good", "was-good"] : ["was-good", "good"]));
    }
    const target = hasEntries() ? "_blank" : "";
    const buttons = links.map(([label, href]) => element("a", { className: "button quiet", href, target }, label));
    const content = element("div", {}, element("strong", {}, title), element("p", {}, text), element("p", { className: "actions" }, ...buttons));
    if (!content.isEqualNode(banner.firstChild)) banner.replaceChildren(content);
    banner.hidden = !title;
  }

  function unknown(why) {
    troubleSince ||= Date.now();
    const next = hasEntries() ? "Your entries stay in this tab." : "Looking for another node …";
    show(
      { health: "unknown", word: "? No connection" },
      "No connection: the state of the cluster is not known",
      `${why}. This page shows the state of ${new Date(currentAt).toLocaleTimeString([], { hourCycle: "h23", timeZoneName: "short" })}. ${next}`,
      // A script cannot reach a console whose certificate the browser does not trust. A person can.
      [...elsewhere.map((each) => [`Continue on ${new URL(each.origin).host}`, wayTo(each)]), ["Try again here", here()]],
    );
  }

  const silent = () => leaving || unknown(`${page.node} does not answer`);

  function outdated(why) {
    troubleSince = 0;
    show(verdict, "This page is out of date", `${why[0].toUpperCase()}${why.slice(1)}.`, page.posted ? [] : [["Load it again", here()]]);
  }

  // --- events ----------------------------------------------------------------------------------------------------------

  const EVENTS = {
    verdict(data) { verdict = JSON.parse(data); },
    some: (data) => update(() => JSON.parse(data).forEach(([id, html]) => replacePart(id, html))),
    all: (data) => update(() => main.replaceChildren(fragment(JSON.parse(data)))),
    state(data) { page.state = data; },
    same() {
      [troubleSince, currentAt] = [0, Date.now()];
      const basis = main.querySelector("[data-basis]")?.dataset.basis;
      if (basis && basis !== verdict.basis) outdated("the cluster has changed since it was made");
      else show(verdict);
    },
    outdated,
    problem: (data) => unknown(`${page.node}: ${data}`),
    ended() {
      troubleSince = 0;
      if (page.live && !hasEntries()) { leaving = true; location.reload(); return; }
      const login = `/login?${new URLSearchParams({ next: here() })}`;
      show({ health: "unknown", word: "? Logged out" }, "You are logged out", "This page is no longer updated.", [["Log in again", login]]);
    },
    // A console that is missing stays known, because this node may be the one that is cut off.
    elsewhere(data) {
      const links = JSON.parse(data).map((each) => new URL(each)).filter((each) => each.origin !== location.origin);
      const known = ({ origin }) => elsewhere.some((each) => each.origin === origin);
      if (links.length) for (const each of elsewhere) each.hash = links[0].hash;
      if (links.every(known)) return;
      const worker = new Worker(`/static/probe.js?${Date.now()}`);
      worker.onmessage = () => {
        probe?.terminate();
        probe = worker;
        for (const each of links) if (!known(each)) elsewhere.push({ origin: each.origin, hash: each.hash });
      };
    },
  };

  // Handle the complete events in a text, and return the rest.
  function receive(text) {
    const events = text.split("\n\n");
    const rest = events.pop();
    for (const each of events) {
      const [name, ...lines] = each.split("\n").map((line) => line.slice(line.indexOf(": ") + 2));
      if (!leaving) EVENTS[name]?.(lines.join("\n"));
    }
    return rest;
  }

  // --- the connection --------------------------------------------------------------------------------------------------

  function address(more = {}) {
    const url = new URL(page.live ?? "/live/frame", location.origin);
    for (const [name, value] of Object.entries({ state: page.state ?? "", ...more })) url.searchParams.set(name, value);
    return url.href;
  }

  // Ask for one update. Return the status of the answer; 0 if there is none.
  async function ask() {
    const control = new AbortController();
    let silence = setTimeout(() => control.abort(), troubleSince ? ANSWER_MS : SILENCE_MS);
    try {
      const answer = await fetch(address({ once: "" }), { cache: "no-store", signal: control.signal });
      if (!answer.ok) return answer.status;
      const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
      for (let rest = "", piece; !(piece = await reader.read()).done;) {
        rest = receive(rest + piece.value);
        clearTimeout(silence);
        silence = setTimeout(() => control.abort(), SILENCE_MS);
      }
      return answer.status;
    } catch {
      return 0;
    } finally {
      clearTimeout(silence);
    }
  }

  // Follow the page until there is trouble. Return whether the WebSocket was accepted.
  function follow() {
    return new Promise((resolve) => {
      const socket = new WebSocket(address().replace("http", "ws"), document.querySelector(".who [name=csrf]").value);
      let opened = false, silence = setTimeout(end, ANSWER_MS);
      function end() {
        clearTimeout(silence);
        socket.onmessage = socket.onclose = null;
        socket.close();
        resolve(opened);
      }
      socket.onclose = end;
      socket.onmessage = ({ data }) => {
        opened = true;
        clearTimeout(silence);
        silence = setTimeout(() => { silent(); end(); }, SILENCE_MS);
        receive(data);
        if (troubleSince) end();
      };
    });
  }

  async function moveOn() {
    const answers = (other) => new Promise((resolve, reject) => {
      const channel = new MessageChannel();
      channel.port1.onmessage = ({ data }) => (data ? resolve(other) : reject());
      probe.postMessage(other.origin, [channel.port2]);
    });
    const found = await Promise.any(elsewhere.map(answers)).catch(() => null);
    if (!found || hasEntries() || leaving) return;
    leaving = true;
    location.replace(wayTo(found));
  }

  async function run() {
    for (let socketAt = 0; !leaving;) {
      const pause = new Promise((resolve) => setTimeout(resolve, ASK_MS));
      const status = await ask();
      if (leaving) return;
      if (status === 401) EVENTS.ended();
      else if (status !== 200) silent();
      else if (!troubleSince && Date.now() >= socketAt && !(await follow())) socketAt = Date.now() + SOCKET_AGAIN_MS;
      // A daemon that restarts is back within seconds, and worth waiting for.
      if (troubleSince && !hasEntries() && Date.now() - troubleSince >= (status ? SILENCE_MS : ASK_MS / 2)) await moveOn();
      await pause;
    }
  }

  // Else the news that the session has ended would reload the page, and the login page would call this a surprise.
  document.querySelector(".who").addEventListener("submit", () => { leaving = true; });
  addEventListener("pageshow", (event) => event.persisted && leaving && location.reload());
  run();
}
