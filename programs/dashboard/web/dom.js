// A view is a function from the state to a tree of h(...). redraw() calls it and changes only what differs in the document, so that
// focus, selection and scrolling survive. Strings become text nodes: nothing here can turn them into markup.

const svgTags = new Set(['svg', 'path', 'title']);
const properties = new Set(['value', 'checked', 'selected']);

// h('tag.class', {attributes}, ...children). The attributes may be left out. Of them, key tells elements apart, style is an
// object, on... are handlers, and mount is called once with the new element. An element with paint draws its own content:
// paint is called with it after each redraw. A child that is null or false leaves a gap.
export function h(name, ...children) {
  const given = children[0];
  const attributes = given?.constructor === Object && !given.tag ? { ...children.shift() } : {};
  const [tag, ...classes] = name.split('.');
  attributes.class = [...classes, attributes.class].filter(Boolean).join(' ') || null;
  return { tag, attributes, children: children.flat(Infinity).map((c) => (c?.tag ? c : c == null || c === false ? '' : String(c))) };
}

function update(element, tree, mounts) {
  const old = element.drawn ?? {};
  element.drawn = tree.attributes;
  if (tree.attributes.paint) mounts.push(() => tree.attributes.paint(element));
  else patch(element, tree.children, mounts); // first, because a select needs its options before its value
  for (const name in { ...old, ...tree.attributes }) {
    const value = tree.attributes[name];
    if (name === 'key' || name === 'mount' || name === 'paint') continue;
    if (name.startsWith('on')) element[name] = value && ((event) => { value(event); redraw(); });
    else if (name === 'style') for (const part in value) element.style.setProperty(part, value[part]);
    else if (properties.has(name)) { if (element[name] !== (value ?? '')) element[name] = value ?? ''; }
    else if (value === old[name]) continue;
    else if (value == null || value === false) element.removeAttribute(name);
    else element.setAttribute(name, value === true ? '' : value);
  }
}

function patch(parent, trees, mounts) {
  let node = parent.firstChild;
  for (const tree of trees) {
    const fits = node && (tree.tag ? node.localName === tree.tag && node.drawn.key === tree.attributes.key : node.nodeType === Node.TEXT_NODE);
    if (!fits) {
      const made = !tree.tag ? document.createTextNode('')
        : svgTags.has(tree.tag) ? document.createElementNS('http://www.w3.org/2000/svg', tree.tag) : document.createElement(tree.tag);
      if (node) parent.replaceChild(made, node); else parent.append(made);
      if (tree.attributes?.mount) mounts.push(() => tree.attributes.mount(made));
      node = made;
    }
    if (tree.tag) update(node, tree, mounts); else if (node.data !== tree) node.data = tree;
    node = node.nextSibling;
  }
  while (node) {
    const next = node.nextSibling;
    node.remove();
    node = next;
  }
}

let draw = () => {};
let due = false;

export function start(root, view) {
  draw = () => {
    const mounts = [];
    patch(root, h('div', view()).children, mounts);
    for (const mount of mounts) mount();
  };
  redraw();
}

// Handlers of events need not call redraw; code that has awaited something must.
export function redraw() {
  if (due) return;
  due = true;
  queueMicrotask(() => { due = false; draw(); });
}
