// Helps with the forms that change the configuration. They work without it.
"use strict";

// A page with entries does not move to another node by itself.
document.addEventListener("input", (event) => event.target.closest("[data-entries]")?.setAttribute("data-typed", ""));

// A secret is shown as a mark, so typing replaces all of it.
document.addEventListener("focusin", ({ target }) => {
  if (target.matches(".field [type=password]")) target.select();
});

// A sequence always ends with a free place.
document.addEventListener("change", ({ target }) => {
  const list = target.closest(".sequence");
  if (!list?.lastElementChild.querySelector("select").value) return;
  const added = list.appendChild(list.lastElementChild.cloneNode(true)).querySelector("select");
  added.value = "";
  added.setAttribute("aria-label", added.getAttribute("aria-label").replace(/\d+$/, list.children.length));
});

for (const finder of document.querySelectorAll(".finder")) {
  const search = () => {
    const words = finder.elements.q.value.toLowerCase().split(/[\s:]+/).filter(Boolean);
    const offers = [...document.querySelectorAll(".offers li")];
    for (const each of offers) each.hidden = !words.every((word) => each.textContent.toLowerCase().includes(word));
    for (const list of document.querySelectorAll(".offers")) list.open = words.length > 0 || "common" in list.dataset;
    finder.querySelector("output").textContent = `${offers.filter((each) => !each.hidden).length} found`;
  };
  finder.addEventListener("input", search);
  search();
}

// The configuration as text is checked while somebody types.
for (const editor of document.querySelectorAll("[data-check]")) {
  const findings = document.getElementById("findings");
  let timer, asked = 0;
  const check = async () => {
    const number = ++asked;
    const answer = await fetch(editor.dataset.check, {
      method: "POST", headers: { accept: "text/fragment" }, redirect: "error", body: new URLSearchParams(new FormData(editor)),
    }).catch(() => null);
    const html = answer?.ok ? await answer.text() : "";
    if (number !== asked) return;
    if (html) findings.innerHTML = html;
    else if (answer?.status === 401) findings.textContent = "Your login has ended. Go on with Show the plan: your text is kept.";
    else findings.textContent = "The text cannot be checked now. Copy it before you leave this page.";
  };
  editor.addEventListener("input", () => {
    clearTimeout(timer);
    timer = setTimeout(check, 400);
  });
}
