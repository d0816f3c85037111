// Classifies code and table cells by the length of their text for site.css, because CSS can't.

for (const code of document.querySelectorAll("main :is(p, li, td) code:not(pre > code)")) {
  code.classList.toggle("short", code.textContent.length <= 28);
}
for (const cell of document.querySelectorAll("main td")) {
  const { length } = cell.textContent;
  cell.classList.add(length <= 14 ? "short" : length <= 80 ? "medium" : "long");
}
