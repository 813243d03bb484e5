// Filters the test cases by their result and by a search.
"use strict";

document.addEventListener("input", (event) => {
  const list = event.target.closest("#cases");
  if (!list) return;
  const group = list.querySelector("[name=group]:checked").value;
  const words = list.querySelector("[type=search]").value.toLowerCase().split(/\s+/).filter(Boolean);
  for (const shown of list.querySelectorAll(".case")) {
    const text = words.length > 0 ? shown.textContent.toLowerCase() : "";
    const isInGroup = group === "" || shown.dataset.group === group;
    shown.hidden = !(isInGroup && words.every((word) => text.includes(word)));
  }
});
