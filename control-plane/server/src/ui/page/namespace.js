// The namespace that the person looks at. It stays for the next visit.

import {live, redraw} from './live.js';

const STORED = 'bosun-namespace';

/** Empty for all namespaces. */
export const selectedNamespace = () => localStorage.getItem(STORED) ?? '';

export function selectNamespace(name) {
  localStorage.setItem(STORED, name);
  redraw();
}

export const namespaces = () => live('/api/v1/namespaces');
