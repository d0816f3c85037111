//! The static files of the console's web page, which are embedded in the binary. The page's entry point is
//! `page/main.js`.

const STYLE: &str = "text/css; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";
pub(crate) const SVG: &str = "image/svg+xml";

/// The URL path, the content type and the content of each file.
pub(crate) const FILES: &[(&str, &str, &str)] = &[
    ("/", "text/html; charset=utf-8", include_str!("page/index.html")),
    ("/base.css", STYLE, include_str!("page/base.css")),
    ("/clusters.css", STYLE, include_str!("page/clusters.css")),
    ("/tabs.css", STYLE, include_str!("page/tabs.css")),
    ("/timeline.css", STYLE, include_str!("page/timeline.css")),
    ("/address.js", SCRIPT, include_str!("page/address.js")),
    ("/call-list.js", SCRIPT, include_str!("page/call-list.js")),
    ("/calls.js", SCRIPT, include_str!("page/calls.js")),
    ("/cluster.js", SCRIPT, include_str!("page/cluster.js")),
    ("/clusters.js", SCRIPT, include_str!("page/clusters.js")),
    ("/commands.js", SCRIPT, include_str!("page/commands.js")),
    ("/daemon.js", SCRIPT, include_str!("page/daemon.js")),
    ("/dom.js", SCRIPT, include_str!("page/dom.js")),
    ("/editor.js", SCRIPT, include_str!("page/editor.js")),
    ("/examples.js", SCRIPT, include_str!("page/examples.js")),
    ("/feed.js", SCRIPT, include_str!("page/feed.js")),
    ("/format.js", SCRIPT, include_str!("page/format.js")),
    ("/icons.js", SCRIPT, include_str!("page/icons.js")),
    ("/key-list.js", SCRIPT, include_str!("page/key-list.js")),
    ("/keys.js", SCRIPT, include_str!("page/keys.js")),
    ("/login.js", SCRIPT, include_str!("page/login.js")),
    ("/main.js", SCRIPT, include_str!("page/main.js")),
    ("/marks.js", SCRIPT, include_str!("page/marks.js")),
    ("/node-actions.js", SCRIPT, include_str!("page/node-actions.js")),
    ("/nodes.js", SCRIPT, include_str!("page/nodes.js")),
    ("/overview.js", SCRIPT, include_str!("page/overview.js")),
    ("/parts.js", SCRIPT, include_str!("page/parts.js")),
    ("/plan.js", SCRIPT, include_str!("page/plan.js")),
    ("/plot.js", SCRIPT, include_str!("page/plot.js")),
    ("/screen.js", SCRIPT, include_str!("page/screen.js")),
    ("/status.js", SCRIPT, include_str!("page/status.js")),
    ("/timeline.js", SCRIPT, include_str!("page/timeline.js")),
    ("/troubles.js", SCRIPT, include_str!("page/troubles.js")),
    ("/users.js", SCRIPT, include_str!("page/users.js")),
    ("/bad.svg", SVG, include_str!("page/bad.svg")),
    ("/good.svg", SVG, include_str!("page/good.svg")),
    ("/unknown.svg", SVG, include_str!("page/unknown.svg")),
    ("/warning.svg", SVG, include_str!("page/warning.svg")),
];
