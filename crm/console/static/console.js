// Folds, filters and logs in. The pages can be read without it.
"use strict";

const main = document.getElementById("main");
const chosen = Object.assign(Object.create(null), JSON.parse(sessionStorage.getItem("folds") || "{}")); // what somebody has opened or closed, by service

function fragment(html) {
  const template = document.createElement("template");
  template.innerHTML = html;
  return template.content;
}

// --- folding and filtering -------------------------------------------------------------------------------------------

function nameOf(body) {
  return body.querySelector("th a")?.textContent ?? body.id;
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

prepare(main);

// --- login by link: the token stands behind the #, so that browsers keep it to themselves ------------------------------

const form = document.getElementById("login");
if (form && location.hash.length > 20) {
  const token = location.hash;
  history.replaceState(null, "", location.pathname + location.search);
  const body = new URLSearchParams({ token, moving: new URLSearchParams(location.search).get("moving") ?? "" });
  const logIn = () => fetch("/login", { method: "POST", headers: { accept: "application/json" }, body });
  // Tabs that come from a dead node take turns, so that they share one session.
  (navigator.locks?.request("login", logIn) ?? logIn())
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
    const icon = { good: "check", busy: "busy", warning: "warning", unknown: "warning", down: "cross" }[health] ?? "off";
    card.querySelector("use").setAttribute("href", `/static/icons.svg#${icon}`);
    card.querySelector("h2").textContent = title;
    card.querySelector(".reason").textContent = text;
  };
  const url = card.dataset.cluster || location.origin;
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
