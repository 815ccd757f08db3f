// Keeps a page current, folds and filters. The pages can be read without it.
"use strict";

const main = document.getElementById("main");
const link = document.getElementById("link");
const chosen = JSON.parse(sessionStorage.getItem("folds") || "{}"); // what somebody has opened or closed, by service

function fragment(html) {
  const template = document.createElement("template");
  template.innerHTML = html;
  return template.content;
}

// --- folding and filtering -------------------------------------------------------------------------------------------

function nameOf(body) {
  return body.querySelector("th span, th a")?.textContent ?? body.id;
}

function prepare(root) {
  for (const body of root.querySelectorAll(".grid > tbody")) {
    const button = body.querySelector(".fold");
    if (button) fold(body, chosen[nameOf(body)] ?? body.classList.contains("folded"));
  }
  filter();
}

function fold(body, folded) {
  body.classList.toggle("folded", folded);
  body.querySelector(".fold").setAttribute("aria-expanded", String(!folded));
}

function filter() {
  const search = document.getElementById("search");
  if (!search) return;
  const words = search.value.toLowerCase().split(/\s+/).filter(Boolean);
  const troubled = document.getElementById("troubled").checked;
  let shown = 0, all = 0;
  for (const body of document.querySelectorAll(".grid > tbody[data-name]")) {
    const fits = words.every((word) => body.dataset.name.includes(word)) && !(troubled && body.matches(".good, .off"));
    body.classList.toggle("filtered", !fits);
    all += 1;
    shown += fits;
  }
  document.getElementById("found").textContent = shown === all ? "" : shown ? `${shown} of ${all}` : "Nothing like that";
}

main.addEventListener("input", (event) => {
  if (event.target.closest(".filter")) filter();
});
main.addEventListener("submit", (event) => {
  if (event.target.closest(".filter")) event.preventDefault();
});
main.addEventListener("click", (event) => {
  const button = event.target.closest(".fold");
  if (!button) return;
  const body = button.closest("tbody");
  fold(body, !body.classList.contains("folded"));
  chosen[nameOf(body)] = body.classList.contains("folded");
  sessionStorage.setItem("folds", JSON.stringify(chosen));
});

// --- staying current -------------------------------------------------------------------------------------------------

// The keyboard's place survives a replacement: the same control of the same element gets it back.
function keepingFocus(change) {
  const active = document.activeElement;
  const holder = active?.closest?.("[id]:not(main)");
  const place = holder && main.contains(holder) && [...holder.querySelectorAll("a, button, input")].indexOf(active);
  change();
  if (holder && !document.contains(active)) {
    const again = document.getElementById(holder.id);
    (again?.querySelectorAll("a, button, input")[place] ?? again)?.focus?.({ preventScroll: true });
  }
}

function replacePart(id, html) {
  const old = document.getElementById(id);
  const parent = old?.tagName === "TBODY" || old?.tagName === "THEAD" ? `<table>${html}</table>` : html;
  const fresh = fragment(parent).getElementById(id);
  if (!old || !fresh) return;
  old.replaceWith(fresh);
  fresh.classList.add("fresh");
}

function say(text) {
  link.textContent = text;
  link.hidden = !text;
}

const SILENCE_MS = 8000; // a node sends a sign of life every 3 s
const elsewhere = []; // the consoles of other nodes; the token in `hash` works once and only for minutes
const LONGEST_PAUSE_MS = 10000; // between attempts while no node answers
let silence, source, pause = 1000;

function heard(text) {
  say(text);
  pause = 1000;
  clearTimeout(silence);
  silence = setTimeout(moveOn, SILENCE_MS);
}

// The connection is gone: go on with this node if it answers, else with the first other one that does.
async function moveOn() {
  clearTimeout(silence);
  source?.close();
  say(`${document.body.dataset.node} does not answer. Looking for another node …`);
  const status = await accepted();
  if (status === 401) { location.reload(); return; } // the session is over: to the login
  if (status === 200) { follow(); return; }
  for (const other of elsewhere) {
    if (await answers(other)) {
      location.replace(`${other.origin}/login?next=${encodeURIComponent(location.pathname + location.search)}${other.hash}`);
      return;
    }
  }
  silence = setTimeout(moveOn, pause);
  pause = Math.min(pause * 1.5, LONGEST_PAUSE_MS);
}

// Return the status with which this node answers this session; 0 when it does not answer.
async function accepted() {
  try {
    return (await fetch("/live/", { method: "HEAD", cache: "no-store", signal: AbortSignal.timeout(1500) })).status;
  } catch {
    return 0;
  }
}

function answers({ origin, probe }) {
  const channel = new MessageChannel();
  probe.postMessage(origin, [channel.port2]);
  return new Promise((resolve) => { channel.port1.onmessage = (event) => resolve(event.data); });
}

// Keep the newest link to each console. A console that is missing stays, because this node may be the one that is cut off.
function learn(address) {
  const { origin, hash } = new URL(address);
  const known = () => elsewhere.find((each) => each.origin === origin);
  if (known()) { known().hash = hash; return; }
  const probe = new Worker(`/static/probe.js?for=${encodeURIComponent(origin)}`);
  probe.onmessage = () => (known() ? probe.terminate() : elsewhere.push({ origin, hash, probe }));
}

function follow() {
  const address = new URL(document.body.dataset.live, location.origin);
  address.searchParams.set("state", document.body.dataset.state);
  source = new EventSource(address);
  document.body.dataset.state = "";
  source.addEventListener("some", (event) => {
    heard("");
    keepingFocus(() => {
      for (const [id, html] of JSON.parse(event.data)) replacePart(id, html);
      prepare(main);
    });
  });
  source.addEventListener("all", (event) => {
    heard("");
    keepingFocus(() => {
      const search = document.getElementById("search")?.value ?? "";
      const troubled = document.getElementById("troubled")?.checked ?? false;
      main.replaceChildren(fragment(JSON.parse(event.data)));
      if (document.getElementById("search")) {
        document.getElementById("search").value = search;
        document.getElementById("troubled").checked = troubled;
      }
      prepare(main);
    });
  });
  source.addEventListener("same", () => heard(""));
  source.addEventListener("alive", () => heard(link.textContent));
  source.addEventListener("elsewhere", (event) => JSON.parse(event.data).forEach(learn));
  source.addEventListener("problem", (event) => say(`This page may be out of date: ${event.data}`));
  source.addEventListener("ended", () => { source.close(); location.reload(); });
  source.onerror = () => { setTimeout(moveOn, 200); };
}

if (document.body.dataset.live) follow();
// Else the news that the session has ended would reload the page, and the login page would call this a surprise.
document.querySelector('form[action="/logout"]')?.addEventListener("submit", () => source?.close());
prepare(main);

// --- login by link: the token stands behind the #, so that browsers keep it to themselves ------------------------------

const form = document.getElementById("login");
if (form && location.hash.length > 20) {
  const token = location.hash;
  history.replaceState(null, "", location.pathname + location.search);
  fetch("/login", { method: "POST", headers: { accept: "application/json" }, body: new URLSearchParams({ token }) })
    .then((answer) => answer.json())
    .then((answer) => {
      if (!answer.problem) { location.replace(form.dataset.next); return; }
      const problem = form.parentElement.querySelector(".problem") ?? form.parentElement.insertBefore(document.createElement("p"), form);
      problem.className = "problem";
      problem.textContent = answer.problem;
    });
}

// --- login with a certificate: the key signs a text of the cluster, and never leaves this browser ----------------------

const certificate = document.getElementById("certificate");
if (certificate && crypto.subtle) {
  certificate.hidden = false;
  certificate.querySelector("input").addEventListener("change", async (event) => {
    const tell = (text) => {
      const problem = certificate.querySelector(".problem") ?? certificate.appendChild(document.createElement("p"));
      problem.className = "problem";
      problem.textContent = text;
    };
    try {
      const file = await event.target.files[0].text();
      const [key, own] = ["PRIVATE KEY", "CERTIFICATE"].map((kind) => file.match(`-----BEGIN ${kind}-----([^-]+)-----END ${kind}-----`));
      const bytes = Uint8Array.from(atob(key[1].replace(/\s/g, "")), (letter) => letter.charCodeAt(0));
      const curve = { name: "ECDSA", namedCurve: "P-256" };
      const signer = await crypto.subtle.importKey("pkcs8", bytes, curve, false, ["sign"]);
      const { challenge } = await (await fetch("/login/challenge")).json();
      const signed = await crypto.subtle.sign({ name: "ECDSA", hash: "SHA-256" }, signer, new TextEncoder().encode(challenge));
      const signature = Array.from(new Uint8Array(signed), (byte) => byte.toString(16).padStart(2, "0")).join("");
      const body = new URLSearchParams({ certificate: own[0], challenge, signature });
      const answer = await (await fetch("/login", { method: "POST", headers: { accept: "application/json" }, body })).json();
      if (answer.problem) tell(answer.problem);
      else location.replace(form.dataset.next);
    } catch {
      tell("This file is no certificate with its key, as crm cluster certificate makes it.");
    }
  });
}

// --- other clusters ---------------------------------------------------------------------------------------------------

for (const card of document.querySelectorAll("[data-cluster]")) {
  const tell = (health, title, text) => {
    card.className = `headline ${health}`;
    const icon = { good: "check", busy: "busy", warning: "warning", down: "cross" }[health] ?? "off";
    card.querySelector("use").setAttribute("href", `/static/icons.svg#${icon}`);
    card.querySelector("h2").textContent = title;
    card.querySelector(".reason").textContent = text;
  };
  const url = card.dataset.cluster;
  const ask = async () => {
    try {
      const answer = await fetch(`${url}/summary`, { credentials: "include", signal: AbortSignal.timeout(5000) });
      if (answer.status === 401) { tell("off", url, "Log in there to see it."); return; }
      const found = await answer.json();
      if (found.text) tell(found.health, `${found.name}: ${found.text}`, found.reason);
    } catch {
      tell("down", url, "This cluster does not answer.");
    }
  };
  ask();
  setInterval(ask, 10000);
}
