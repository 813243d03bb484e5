// Serves an agent with the Vercel AI SDK. Started by `servers.py ai-sdk PORT`, which provides the model.
import { appendFileSync } from "node:fs";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import { createOpenAICompatible } from "@ai-sdk/openai-compatible";
import { convertToModelMessages, stepCountIs, streamText, tool } from "ai";
import { z } from "zod";

const model = createOpenAICompatible({ name: "script", baseURL: process.env.OPENAI_BASE_URL })("script");
const refund = tool({
  description: "Refunds an order.",
  inputSchema: z.object({ order: z.number() }),
  execute: async ({ order }) => {
    appendFileSync("paid", `${order}\n`);
    return `refunded ${order}`;
  },
});

// The statuses 404, 405 and 500 imitate a route of Next.js.
createServer(async (request, response) => {
  if (request.url.split("?")[0] !== "/api/chat") return response.writeHead(404).end();
  if (request.method !== "POST") return response.writeHead(405).end();
  try {
    const messages = await convertToModelMessages((await json(request)).messages);
    const toolApproval = { refund: process.env.TOOL_APPROVAL ?? "not-applicable" };
    const result = streamText({ model, messages, tools: { refund }, toolApproval, stopWhen: stepCountIs(5) });
    await result.pipeUIMessageStreamToResponse(response);
  } catch (error) {
    console.error(error);
    response.statusCode = 500;
    response.end();
  }
}).listen(Number(process.argv[2]), "127.0.0.1");

process.stdin.on("end", () => process.exit()).resume();
