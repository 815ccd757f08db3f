// The browser's twin of crm/admin/manual/search.py, which explains the rules and supplies all weights.
"use strict";

class Ranking {
  constructor(index, stemmer) {
    this.index = index;
    this.stemmer = stemmer;
    this.stems = new Map(index.stems);
    this.weights = new Map(index.weights);
  }

  search(question) {
    const { sections, sectionOverPage } = this.index;
    const stems = this.wordsOf(question).map((word) => this.knownStem(word));
    const hits = new Map(), ofPages = new Map();
    for (const term of new Set(stems.flatMap((stem, at) => [stem, stems.slice(at, at + 2).join(" ")]))) {
      const highest = new Map();
      for (const [number, weight] of this.weights.get(term) ?? []) {
        if (!hits.has(number)) hits.set(number, { number, page: sections[number].page, score: 0, matched: new Set() });
        const hit = hits.get(number);
        hit.score += weight;
        for (const stem of term.split(" ")) hit.matched.add(stem);
        highest.set(hit.page, Math.max(highest.get(hit.page) ?? 0, weight));
      }
      for (const [page, weight] of highest) ofPages.set(page, (ofPages.get(page) ?? 0) + weight);
    }
    const total = (hit) => (sectionOverPage * hit.score + ofPages.get(hit.page)) * (stems.length + hit.matched.size);
    const best = new Map();
    for (const hit of [...hits.values()].sort((a, b) => total(b) - total(a) || a.number - b.number)) {
      if (!best.has(hit.page)) best.set(hit.page, sections[hit.number]);
    }
    return [...best.values()];
  }

  wordsOf(question) {
    const { negation, word, fillers, maxWords } = this.index;
    const words = question.toLowerCase().replace(new RegExp(negation, "g"), "not").match(new RegExp(word, "g")) ?? [];
    return words.filter((each) => !fillers.includes(each)).slice(0, maxWords);
  }

  knownStem(word) {
    if (this.stems.has(word)) return this.stems.get(word);
    const stem = this.stemmer.stemWord(word);
    if (this.weights.has(stem) || word.length < this.index.minBeginning) return stem;
    return this.index.stems.find(([each]) => each.startsWith(word) || this.isMisspelt(word, each))?.[1] ?? stem;
  }

  isMisspelt(word, right) {
    if (word.length < this.index.minMisspelt || word[0] !== right[0]) return false;
    while (word && word[0] === right[0]) [word, right] = [word.slice(1), right.slice(1)];
    const swapped = word.slice(1, 2) + word.slice(0, 1) + word.slice(2);
    return [word, word.slice(1)].includes(right.slice(1)) || [word.slice(1), swapped].includes(right);
  }
}
