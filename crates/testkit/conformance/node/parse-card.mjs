// Reads an Adaptive Card from standard input with Microsoft's parser, and prints its problems and its texts as JSON.

import { json } from "node:stream/consumers";

// The package's main file needs a bundler.
import cards from "adaptivecards/dist/adaptivecards.js";

const card = new cards.AdaptiveCard();
// The newest version that the workflows of Teams take.
const context = new cards.SerializationContext(cards.Versions.v1_4);
card.parse(await json(process.stdin), context);

const events = Array.from({ length: context.eventCount }, (_, index) => context.getEventAt(index));
const problems = [...events, ...card.validateProperties().validationEvents].map((event) => event.message);
const items = Array.from({ length: card.getItemCount() }, (_, index) => card.getItemAt(index));
const texts = items.map((item) => (item instanceof cards.RichTextBlock ? item.getInlineAt(0).text : item.text));
console.log(JSON.stringify({ problems, texts }));
