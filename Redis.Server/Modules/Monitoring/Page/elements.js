// Creates and updates elements. Data is only ever inserted as text or numbers, never as markup.

/** An element with a class and children; a child that is a string becomes text. */
export function element(name, kind = "", ...children) {
  const made = document.createElement(name);
  if (kind)
    made.className = kind;
  made.append(...children);
  return made;
}

/** Names an element, so that it keeps its place in the document while its siblings come and go. */
export function keyed(key, made) {
  made.dataset.key = key;
  return made;
}

function areAlike(one, other) {
  return one.nodeName === other.nodeName && one.dataset?.key === other.dataset?.key;
}

function copyAttributes(shown, wanted) {
  for (const name of shown.getAttributeNames().filter(name => !wanted.hasAttribute(name)))
    shown.removeAttribute(name);
  for (const { name, value } of wanted.attributes) {
    if (shown.getAttribute(name) === value)
      continue;
    // The content security policy allows styles only through the object model.
    if (name === "style")
      shown.style.cssText = value;
    else
      shown.setAttribute(name, value);
  }
}

/** Replaces only the characters that differ, so that a selection in the rest of the text stays. */
function copyText(shown, text) {
  const old = shown.data;
  const shorter = Math.min(old.length, text.length);
  let start = 0;
  while (start < shorter && old[start] === text[start])
    start++;
  let end = 0;
  while (start + end < shorter && old.at(-1 - end) === text.at(-1 - end))
    end++;
  if (old !== text)
    shown.replaceData(start, old.length - start - end, text.slice(start, text.length - end));
}

/** Gives an element these children, but reuses the nodes that it has, so that the focus and the selection stay. */
export function update(parent, children) {
  let next = parent.firstChild;
  for (const child of children) {
    const wanted = typeof child === "string" ? document.createTextNode(child) : child;
    let shown = next;
    while (shown && !areAlike(shown, wanted))
      shown = shown.nextSibling;
    if (!shown) {
      parent.insertBefore(wanted, next);
      continue;
    }
    while (next !== shown) {
      next = next.nextSibling;
      next.previousSibling.remove();
    }
    next = shown.nextSibling;
    if (shown instanceof Text) {
      copyText(shown, wanted.data);
    } else {
      copyAttributes(shown, wanted);
      update(shown, [...wanted.childNodes]);
    }
  }
  while (next) {
    const obsolete = next;
    next = next.nextSibling;
    obsolete.remove();
  }
}
