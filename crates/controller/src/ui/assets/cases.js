// Filters the test cases by their result and by a search.
"use strict";

// The words of the page itself, such as "Stable", would match every case.
const LABELS = "h4, small, i, .badge, .aside, .detail";
// How many cases with a hit are unfolded.
const MAX_UNFOLDED = 5;

function rangesOf(word, shown) {
  const ranges = [];
  const texts = document.createTreeWalker(shown, NodeFilter.SHOW_TEXT);
  const nodes = [];
  while (texts.nextNode()) {
    if (!texts.currentNode.parentElement.closest(LABELS)) nodes.push(texts.currentNode);
  }
  const pattern = new RegExp(word.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&"), "giu");
  for (const node of nodes) {
    for (const { index, 0: hit } of node.data.matchAll(pattern)) {
      ranges.push(new StaticRange({ startContainer: node, startOffset: index, endContainer: node, endOffset: index + hit.length }));
    }
  }
  return ranges;
}

document.addEventListener("input", (event) => {
  const list = event.target.closest("#cases");
  if (!list) return;
  const group = list.querySelector("[name=group]:checked").value;
  const words = list.querySelector("[type=search]").value.split(/\s+/).filter(Boolean);
  const hits = new Highlight();
  let unfolded = 0;
  for (const shown of list.querySelectorAll(".case")) {
    const ranges = words.map((word) => rangesOf(word, shown));
    const isInGroup = group === "" || shown.dataset.group === group;
    shown.hidden = !(isInGroup && ranges.every((found) => found.length > 0));
    if (shown.hidden || words.length === 0) continue;
    ranges.flat().forEach((range) => hits.add(range));
    if (unfolded++ < MAX_UNFOLDED) shown.open = true;
  }
  CSS.highlights.set("hit", hits);
});
