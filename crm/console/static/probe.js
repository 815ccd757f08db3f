// Tells the page whether another console answers. The page runs this file as a worker.
// A browser keeps a page's security policy from the moment it was loaded, so the page cannot ask a console that started
// later. A worker has the policy of its own file.
"use strict";

onmessage = async ({ data: origin, ports: [reply] }) => {
  try {
    await fetch(`${origin}/alive`, { mode: "no-cors", cache: "no-store", signal: AbortSignal.timeout(5000) });
    reply.postMessage(true);
  } catch {
    reply.postMessage(false);
  }
};
postMessage("ready");
