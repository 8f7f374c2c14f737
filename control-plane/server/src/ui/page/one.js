// The page of a single object, or why there is none.

import {live} from './live.js';
import {manifestOf} from './manifest.js';
import {apiPath, KINDS, note, refusal} from './parts.js';

/** Draws the object with `show` and its manifest, as long as it exists, and what is left of it with `showGone`. */
export function one(kind, {namespace, name}, show, showGone = () => undefined) {
  const found = live(apiPath(kind, {namespace}), {fieldSelector: `metadata.name=${name}`});
  const [object] = found.items;
  if (object) return [show(object), manifestOf(kind, object)];
  if (found.isLoaded)
    return showGone() ??
      note(`There is no ${KINDS[kind].word} ${name}${
        namespace ? ` in the namespace ${namespace}` : ''}. It may have been deleted.`);
  return found.error ? refusal(found.error) : note('Loading…');
}
