// Decides when the page is drawn, and keeps it still for its user.

/** The longest time for which a pressed button keeps the page still, in case that its release gets lost. */
const LONGEST_PRESS = 2000;
/** For so many milliseconds after a key or a movement of the pointer, somebody works with the page. */
const ATTENTION = 5000;

let drawPage = () => {};
let isRequested = false;
let pressedAt = -Infinity;
let usedAt = -Infinity;

/** Sets the function that draws the page. */
export function drawWith(page) {
  drawPage = page;
}

/** Draws the page at once, for a user's action whose next step needs the new elements. */
export function draw() {
  drawPage();
}

/** Draws the page before the next frame. A hidden tab has no frames, so its views ask the daemon for nothing. */
export function redraw() {
  if (isRequested) return;
  isRequested = true;
  requestAnimationFrame(() => {
    isRequested = false;
    // An element that moves between press and release gets no click.
    if (performance.now() - pressedAt > LONGEST_PRESS) drawInPlace();
  });
}

/** Draws the page, and scrolls so that a trouble that comes or goes doesn't move the card with which the user works. */
function drawInPlace() {
  // A page that only stands on a screen must keep its first lines in the window.
  const isInUse = scrollY > 0 || performance.now() - usedAt < ATTENTION;
  const card = isInUse && (document.querySelector(".card:hover") ?? document.querySelector(".card:focus-within"));
  const before = card && card.getBoundingClientRect();
  draw();
  if (!card?.isConnected || before.top > innerHeight || before.bottom < 0) return;
  const shift = card.getBoundingClientRect().top - before.top;
  if (Math.abs(shift) >= 1) scrollBy({ top: shift, behavior: "instant" });
}

for (const name of ["pointermove", "keydown"]) addEventListener(name, () => (usedAt = performance.now()));
addEventListener("pointerdown", (event) => {
  // A finger that moves over the timeline wants to see values.
  if (!event.target.closest("[role=slider]")) pressedAt = performance.now();
});
for (const name of ["pointerup", "pointercancel"]) {
  addEventListener(name, () => {
    pressedAt = -Infinity;
    redraw();
  });
}
addEventListener("resize", redraw);
