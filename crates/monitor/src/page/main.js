// The console's page. Each view is a function from the daemon's answers and the address to a description of elements (dom.js).

import { change, takeToken, view } from "./address.js";
import { chosenCluster } from "./cluster.js";
import { clusters } from "./clusters.js";
import { hasToken, setToken } from "./daemon.js";
import { h, patch } from "./dom.js";
import { login } from "./login.js";
import { failure, overview, refresh, watch } from "./overview.js";
import { drawWith, redraw } from "./screen.js";
import { header, lostNotice, showStatus } from "./status.js";
import { daemonTroubles } from "./troubles.js";

function page() {
  if (document.hidden) return;
  const content = hasToken() ? overview && [daemonTroubles(), clusters(), chosenCluster()] : login();
  patch(document.getElementById("page"), header(), lostNotice(), h("main", { class: failure && hasToken() && "old" }, content));
}

function useTokenOfAddress() {
  const token = takeToken();
  if (token) setToken(token);
}

useTokenOfAddress();
drawWith(page);
watch(() => {
  // The first cluster is the one in the worst trouble. The address keeps it when the order changes.
  if (!view.cluster && overview?.clusters.length > 0) change({ cluster: overview.clusters[0].name }, true);
  showStatus();
  redraw();
});
// A browser doesn't load the page again for an address that differs only in the token.
addEventListener("hashchange", () => {
  useTokenOfAddress();
  refresh();
});
document.addEventListener("visibilitychange", refresh);
