// SPDX-License-Identifier: Apache-2.0
// Describes the page as a tree, and updates the document to match it. Elements are changed in
// place, so focus, scroll positions and selections survive. Strings only ever become text nodes.

/**
 * @typedef {string | number | boolean | undefined | ((event: Event) => void)} Attribute
 * @typedef {{tag: string, attributes: Record<string, Attribute>, children: (Tree | string)[]}} Tree
 * @typedef {Tree | string | false | null | undefined} Child
 * @typedef {Child | Child[]} Content
 */

const SVG = "http://www.w3.org/2000/svg";
/** @type {WeakMap<Node, Tree>} */
const shown = new WeakMap();

/**
 * Describes an element. The attribute `key` identifies it among its siblings.
 * @param {string} selector A tag and its classes, such as "td.number".
 * @param {Record<string, Attribute>} attributes
 * @param {Content[]} content
 * @returns {Tree}
 */
export function h(selector, attributes = {}, ...content) {
  const [tag, ...classes] = selector.split(".");
  return {
    tag,
    attributes: { class: classes.join(" ") || undefined, ...attributes },
    children: content.flat().flatMap((child) => (child ? [child] : [])),
  };
}

/** @param {Tree | string | undefined} tree */
function identity(tree) {
  return typeof tree === "object"
    ? `${tree.tag} ${tree.attributes.key ?? tree.attributes.class}` : "";
}

/** @param {Element} element @param {Tree} tree */
function update(element, tree) {
  const before = shown.get(element)?.attributes ?? {};
  shown.set(element, tree);
  for (const name of Object.keys({ ...before, ...tree.attributes })) {
    const value = tree.attributes[name];
    if (name === "key" || value === before[name]) {
      continue;
    }
    // For these, the attribute is only a default, which the user's input overrides.
    const isState = name === "selected" || (name === "value" && tree.tag === "input");
    if (isState || name.startsWith("on")) {
      Reflect.set(element, name, value ?? null);
    } else if (value === undefined || value === false) {
      element.removeAttribute(name);
    } else {
      element.setAttribute(name, String(value));
    }
  }
  patch(element, tree.children);
}

/** @param {Element} parent @param {Tree | string} tree @returns {ChildNode} */
function create(parent, tree) {
  return typeof tree === "string" ? document.createTextNode("")
    : document.createElementNS(tree.tag === "svg" ? SVG : parent.namespaceURI, tree.tag);
}

/** Makes `trees` the children of `parent`.
 * @param {Element} parent @param {(Tree | string)[]} trees */
export function patch(parent, trees) {
  /** @type {Map<string, ChildNode[]>} */
  const unused = new Map();
  for (const node of parent.childNodes) {
    const name = node instanceof Text || shown.has(node) ? identity(shown.get(node)) : "foreign";
    const alike = unused.get(name) ?? [];
    alike.push(node);
    unused.set(name, alike);
  }
  const nodes = trees.map((tree) => unused.get(identity(tree))?.shift() ?? create(parent, tree));
  [...unused.values()].flat().forEach((node) => node.remove());
  let next = parent.firstChild;
  nodes.forEach((node, index) => {
    const tree = trees[index];
    // Moving an element would blur it, so its siblings move around it.
    if (node === next || node.contains(document.activeElement)) {
      next = node.nextSibling;
    } else {
      parent.insertBefore(node, next);
    }
    if (typeof tree !== "string") {
      update(/** @type {Element} */ (node), tree);
    } else if (node.textContent !== tree) {
      node.textContent = tree;
    }
  });
}
