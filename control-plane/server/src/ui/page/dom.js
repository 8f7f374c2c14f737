// Builds the page from descriptions, and changes only what differs from the last one. So focus, selection and scroll
// positions survive each update. Text always becomes a text node: markup in names, messages and output stays text.

const SVG = 'http://www.w3.org/2000/svg';

/**
 * Describes an element. `props` are attributes, `on...` handlers, `class`, `style` (an object), `key` (tells children
 * apart that may change places) and `mount`, which gets the new element, fills it by itself, and may return a function
 * that is called when the element goes.
 */
export function h(tag, props, ...children) {
  return {tag, props: props ?? {}, children: described(children)};
}

/** Shows these descriptions inside an element, in place of those from the last call. */
export function render(parent, ...children) {
  const next = described(children);
  update(parent, parent.shown ?? [], next, false);
  parent.shown = next;
}

/** Flattens lists. Absent children keep their place, so that the others keep theirs. */
function described(children) {
  return children.flat(Infinity).flatMap((child, place) => {
    if (child === null || child === undefined || child === false) return [];
    const node = typeof child === 'object' ? child : {text: String(child)};
    return [{...node, key: node.props?.key ?? place}];
  });
}

function update(parent, old, next, inSvg) {
  const left = new Map(old.map((node) => [node.key, node]));
  for (const node of next) {
    const before = left.get(node.key);
    if (before && before.tag === node.tag) {
      left.delete(node.key);
      node.element = before.element;
      change(before, node, inSvg);
    } else {
      node.element = create(node, inSvg);
    }
  }
  for (const node of left.values()) {
    unmount(node);
    node.element.remove();
  }
  let place = parent.firstChild;
  for (const node of next) {
    if (node.element === place)
      place = place.nextSibling;
    else
      parent.insertBefore(node.element, place);
  }
}

function create(node, inSvg) {
  if (node.tag === undefined) return document.createTextNode(node.text);
  const isSvg = inSvg || node.tag === 'svg';
  const element = isSvg ? document.createElementNS(SVG, node.tag) : document.createElement(node.tag);
  setProps(element, {}, node.props);
  if (node.props.mount)
    node.unmount = node.props.mount(element);
  else
    update(element, [], node.children, isSvg);
  return element;
}

function change(before, node, inSvg) {
  if (node.tag === undefined) {
    if (before.text !== node.text) node.element.data = node.text;
    return;
  }
  setProps(node.element, before.props, node.props);
  node.unmount = before.unmount;
  if (!node.props.mount) update(node.element, before.children, node.children, inSvg || node.tag === 'svg');
}

function unmount(node) {
  node.unmount?.();
  node.children?.forEach(unmount);
}

function setProps(element, before, props) {
  for (const name of Object.keys(before)) {
    if (!(name in props)) setProp(element, name, undefined);
  }
  for (const [name, value] of Object.entries(props)) {
    // What somebody has typed stays until the description changes.
    if (value !== before[name] || name === 'style') setProp(element, name, value);
  }
}

function setProp(element, name, value) {
  if (name === 'key' || name === 'mount') return;
  if (name.startsWith('on'))
    element[name] = value ? withoutResult(value) : null;
  else if (name === 'style')
    for (const [part, text] of Object.entries(value ?? {})) element.style.setProperty(part, text);
  else if (name === 'value' || name === 'checked')
    element[name] = value ?? '';
  else if (value === undefined || value === null || value === false)
    element.removeAttribute(name);
  else
    element.setAttribute(name, value === true ? '' : value);
}

/** Browsers cancel an event if its handler returns false, as `a && b()` may. To cancel one, call `preventDefault`. */
const withoutResult = (handler) => (event) => {
  handler(event);
};
