// Loads the open page again, and changes only what differs. So the focus, the selection, what a
// person has typed and what they have unfolded all stay.
"use strict";

const INTERVAL = 2000;
const TIMEOUT = 25000;
// Without an update for this long, the page says that it is old.
const OLD = 8000;
// The attributes that say what a person has unfolded or filtered.
const OF_READER = ["open", "hidden"];

let updatedAt = Date.now();
let isLoading = false;

function update(shown, next) {
  if (shown.isEqualNode(next)) return;
  if (shown.nodeName !== next.nodeName || shown.id !== next.id) return shown.replaceWith(next);
  if (shown.nodeType !== Node.ELEMENT_NODE) return void (shown.nodeValue = next.nodeValue);
  for (const name of shown.getAttributeNames()) {
    if (!OF_READER.includes(name) && !next.hasAttribute(name)) shown.removeAttribute(name);
  }
  for (const { name, value } of next.attributes) {
    if (!OF_READER.includes(name) && shown.getAttribute(name) !== value) shown.setAttribute(name, value);
  }
  const [old, wanted] = [[...shown.childNodes], [...next.childNodes]];
  wanted.forEach((child, at) => (old[at] ? update(old[at], child) : shown.append(child)));
  old.slice(wanted.length).forEach((child) => child.remove());
}

function showAge() {
  const time = new Date(updatedAt).toISOString().slice(0, 19).replace("T", " ");
  const isOld = Date.now() - updatedAt > OLD;
  // A script cannot tell an outage from a proxy that redirects to its login.
  const advice = "Retrying. If your login has expired, reload the page.";
  const text = isOld ? `This page is old: Serin has not answered since ${time} UTC. ${advice}` : "";
  const notice = document.getElementById("offline");
  if (notice.textContent !== text) notice.textContent = text;
}

function load() {
  if (document.hidden) return;
  if (isLoading) return showAge();
  isLoading = true;
  // Unlike fetch, it parses the answer, so the policy can forbid all markup from strings.
  const request = Object.assign(new XMLHttpRequest(), { responseType: "document", timeout: TIMEOUT });
  request.onloadend = () => {
    const next = request.response?.getElementById("page");
    if (next) {
      update(document.getElementById("page"), next);
      updatedAt = Date.now();
    }
    isLoading = false;
    showAge();
  };
  request.open("GET", location.href);
  request.send();
}

setInterval(load, INTERVAL);
document.addEventListener("visibilitychange", load);
