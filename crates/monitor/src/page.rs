//! The static files of the console's web page, which are embedded in the binary. The page's entry point is
//! `page/main.js`.

const CSS: &str = "text/css; charset=utf-8";
const JAVASCRIPT: &str = "text/javascript; charset=utf-8";
pub(crate) const SVG: &str = "image/svg+xml";

/// The URL path, the content type and the content of each file.
pub(crate) const FILES: &[(&str, &str, &str)] = &[
    ("/", "text/html; charset=utf-8", include_str!("page/index.html")),
    ("/base.css", CSS, include_str!("page/base.css")),
    ("/clusters.css", CSS, include_str!("page/clusters.css")),
    ("/tabs.css", CSS, include_str!("page/tabs.css")),
    ("/timeline.css", CSS, include_str!("page/timeline.css")),
    ("/address.js", JAVASCRIPT, include_str!("page/address.js")),
    ("/call-list.js", JAVASCRIPT, include_str!("page/call-list.js")),
    ("/calls.js", JAVASCRIPT, include_str!("page/calls.js")),
    ("/cluster.js", JAVASCRIPT, include_str!("page/cluster.js")),
    ("/clusters.js", JAVASCRIPT, include_str!("page/clusters.js")),
    ("/commands.js", JAVASCRIPT, include_str!("page/commands.js")),
    ("/daemon.js", JAVASCRIPT, include_str!("page/daemon.js")),
    ("/dom.js", JAVASCRIPT, include_str!("page/dom.js")),
    ("/editor.js", JAVASCRIPT, include_str!("page/editor.js")),
    ("/examples.js", JAVASCRIPT, include_str!("page/examples.js")),
    ("/feed.js", JAVASCRIPT, include_str!("page/feed.js")),
    ("/format.js", JAVASCRIPT, include_str!("page/format.js")),
    ("/icons.js", JAVASCRIPT, include_str!("page/icons.js")),
    ("/key-list.js", JAVASCRIPT, include_str!("page/key-list.js")),
    ("/keys.js", JAVASCRIPT, include_str!("page/keys.js")),
    ("/login.js", JAVASCRIPT, include_str!("page/login.js")),
    ("/main.js", JAVASCRIPT, include_str!("page/main.js")),
    ("/marks.js", JAVASCRIPT, include_str!("page/marks.js")),
    ("/node-actions.js", JAVASCRIPT, include_str!("page/node-actions.js")),
    ("/nodes.js", JAVASCRIPT, include_str!("page/nodes.js")),
    ("/overview.js", JAVASCRIPT, include_str!("page/overview.js")),
    ("/parts.js", JAVASCRIPT, include_str!("page/parts.js")),
    ("/plan.js", JAVASCRIPT, include_str!("page/plan.js")),
    ("/plot.js", JAVASCRIPT, include_str!("page/plot.js")),
    ("/screen.js", JAVASCRIPT, include_str!("page/screen.js")),
    ("/status.js", JAVASCRIPT, include_str!("page/status.js")),
    ("/timeline.js", JAVASCRIPT, include_str!("page/timeline.js")),
    ("/troubles.js", JAVASCRIPT, include_str!("page/troubles.js")),
    ("/users.js", JAVASCRIPT, include_str!("page/users.js")),
    ("/bad.svg", SVG, include_str!("page/bad.svg")),
    ("/good.svg", SVG, include_str!("page/good.svg")),
    ("/unknown.svg", SVG, include_str!("page/unknown.svg")),
    ("/warning.svg", SVG, include_str!("page/warning.svg")),
];
