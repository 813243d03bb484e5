"""Serves an agent with a real server package. Usage: servers.py NAME PORT

The model is a script. It answers with all messages of the user in the conversation. If the last one contains "refund",
it first calls that tool. To "empty" it answers nothing, and "fail" is an error. The answer "Yes" has one piece.
Servers write their files to the working directory.

The recordings are of these packages. Some need their own environment, and `openai` for the model.
    PyPI: agno[os,sqlite] 3.1.10, fasta2a 2.1.1, gradio 6.34.0, hayhooks 2.1.0, langgraph-cli[inmem] 0.4.40 with
        langchain 1.7.1 and langchain-openai 1.8.11, litellm[proxy] 1.108.22, mcp 2.4.1, openai-agents 0.30.0,
        pydantic-ai-slim[openai,ag-ui] 2.85.0, openai-chatkit 1.6.5, mlflow-skinny 3.19.0 with httpx, numpy and pandas,
        agent-framework-devui 1.0.0b261112 with agent-framework-core 1.26.0 and agent-framework-openai 1.18.2
    npm: ai 7.1.5, @ai-sdk/openai-compatible 2.0.92, zod 4.6.7, @voltagent/core 2.10.0 with ai 6.0.356,
        @voltagent/logger 2.0.2 and @voltagent/server-hono 2.0.14, genkit 1.42.0 with @genkit-ai/compat-oai 1.42.0,
        @genkit-ai/express 1.42.0 and express 5.3.0
"""

import json
import os
import shutil
import subprocess
import sys
import threading
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

HOST = "127.0.0.1"
OFFLINE = {
    "AGNO_TELEMETRY": "false",
    "DO_NOT_TRACK": "1",
    "GRADIO_ANALYTICS_ENABLED": "False",
    "HAYSTACK_TELEMETRY_ENABLED": "False",
    "HF_HUB_DISABLE_TELEMETRY": "1",
    "HF_HUB_OFFLINE": "1",
    "LANGGRAPH_CLI_NO_ANALYTICS": "1",
    "LANGGRAPH_NO_VERSION_CHECK": "true",
    "LANGSMITH_TRACING": "false",
    "LITELLM_LOCAL_ANTHROPIC_BETA_HEADERS": "True",
    "LITELLM_LOCAL_AUTOROUTER_PRESETS": "True",
    "LITELLM_LOCAL_BLOG_POSTS": "True",
    "LITELLM_LOCAL_MODEL_COST_MAP": "True",
    "LITELLM_LOCAL_POLICY_TEMPLATES": "True",
    "MLFLOW_DISABLE_TELEMETRY": "true",
    "OPENAI_AGENTS_DISABLE_TRACING": "1",
}


def text_of(content):
    return content if isinstance(content, str) else "".join(part.get("text", "") for part in content or [])


def pieces(text):
    return [text[start : start + 4] for start in range(0, len(text), 4)]


class Model(BaseHTTPRequestHandler):
    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["content-length"])))
        usage = {"prompt_tokens": 1000, "completion_tokens": 100, "total_tokens": 1100}
        if self.path == "/v1/embeddings":
            data = [{"object": "embedding", "index": 0, "embedding": [0.6, 0.8]}]
            return self.send(json.dumps({"object": "list", "model": body["model"], "data": data, "usage": usage}))
        if self.path != "/v1/chat/completions" or "embed" in body["model"]:
            return self.fail(404, "unknown path, or not a chat model")
        said = [text_of(it.get("content")) for it in body.get("messages") or [] if it["role"] == "user"]
        if not said or said[-1] == "fail":
            return self.fail(400, "scripted failure" if said else "no user message")

        tools = [it["function"]["name"] for it in body.get("tools") or []]
        if "refund" in tools and "refund" in said[-1] and body["messages"][-1]["role"] != "tool":
            function = {"name": "refund", "arguments": '{"order": 7}'}
            call = {"id": f"call_{uuid.uuid4().hex[:8]}", "type": "function", "function": function}
            message, reason = {"content": None, "tool_calls": [call]}, "tool_calls"
            parts = [call | {"function": function | {"arguments": ""}}]
            parts += [{"function": {"arguments": it}} for it in pieces(function["arguments"])]
            deltas = [{"tool_calls": [{"index": 0} | it]} for it in parts]
        else:
            text = "" if said[-1] == "empty" else " + ".join(said)
            message, reason = {"content": text}, "stop"
            deltas = [{"content": it} for it in ["", *pieces(text)]]
        message["role"] = deltas[0]["role"] = "assistant"

        head = {"id": f"chatcmpl-{uuid.uuid4().hex[:8]}", "created": 1, "model": body["model"]}
        if not body.get("stream"):
            choices = [{"index": 0, "message": message, "finish_reason": reason}]
            return self.send(json.dumps(head | {"object": "chat.completion", "choices": choices, "usage": usage}))
        chunks = [
            {"choices": [{"index": 0, "delta": it, "finish_reason": None if it else reason}]} for it in [*deltas, {}]
        ]
        if (body.get("stream_options") or {}).get("include_usage"):
            chunks.append({"choices": [], "usage": usage})
        events = [json.dumps(head | {"object": "chat.completion.chunk"} | it) for it in chunks]
        return self.send("".join(f"data: {it}\n\n" for it in [*events, "[DONE]"]), kind="text/event-stream")

    def fail(self, status, message):
        self.send(json.dumps({"error": {"message": message, "type": "invalid_request_error"}}), status)

    def send(self, text, status=200, kind="application/json"):
        self.send_response(status)
        self.send_header("content-type", kind)
        self.send_header("content-length", str(len(text.encode())))
        self.end_headers()
        self.wfile.write(text.encode())


def refund(order: int) -> str:
    """Refunds an order."""
    return f"refunded {order}"


def serve(app, port):
    import uvicorn

    uvicorn.run(app, host=HOST, port=port)


def pydantic_a2a(port):
    from fasta2a.pydantic_ai import agent_to_a2a
    from pydantic_ai import Agent

    agent = Agent("openai-chat:script", name="support", tools=[refund])
    serve(agent_to_a2a(agent, url=f"http://{HOST}:{port}"), port)


def ag_ui(port):
    from fastapi import FastAPI, Request
    from pydantic_ai import Agent
    from pydantic_ai.ui.ag_ui import AGUIAdapter

    app, agent = FastAPI(), Agent("openai-chat:script", tools=[refund])

    @app.post("/")
    async def run_agent(request: Request):
        return await AGUIAdapter.dispatch_request(request, agent=agent)

    serve(app, port)


PIPELINE = """
from __main__ import refund
from hayhooks import BasePipelineWrapper, async_streaming_generator
from haystack.components.agents import Agent
from haystack.components.generators.chat import OpenAIChatGenerator
from haystack.dataclasses import ChatMessage
from haystack.tools import tool

class PipelineWrapper(BasePipelineWrapper):
    def setup(self) -> None:
        self.agent = Agent(chat_generator=OpenAIChatGenerator(model="script"), tools=[tool(refund)])

    async def run_api_async(self, question: str) -> str:
        result = await self.agent.run_async(messages=[ChatMessage.from_user(question)])
        return result["last_message"].text

    async def run_chat_completion_async(self, model: str, messages: list[dict], body: dict):
        messages = [ChatMessage.from_openai_dict_format(it) for it in messages]
        return async_streaming_generator(pipeline=self.agent, pipeline_run_args={"messages": messages})
"""


def hayhooks(port):
    from hayhooks import create_app

    Path("pipelines/support").mkdir(parents=True, exist_ok=True)
    Path("pipelines/support/pipeline_wrapper.py").write_text(PIPELINE)
    serve(create_app(), port)


def litellm(port, names=("support",)):
    from litellm import run_server

    # This provider has only chat completions, so that LiteLLM translates the Messages and Responses APIs.
    params = {"api_base": os.environ["OPENAI_BASE_URL"], "api_key": "none"}
    models = [
        {
            "model_name": it,
            "litellm_params": params | {"model": f"lm_studio/{it}"},
            "model_info": {"mode": "embedding" if "embed" in it else "chat"},
        }
        for it in names
    ]
    # LiteLLM's setting for local development. Set LITELLM_MASTER_KEY to require a key.
    settings = {"dangerously_permit_weak_or_unset_master_key": True}
    Path("litellm.yaml").write_text(json.dumps({"model_list": models, "general_settings": settings}))
    run_server(["--config", "litellm.yaml", "--host", HOST, "--port", str(port), "--telemetry", "False"])


def litellm_two(port):
    litellm(port, ["text-embedding-3-small", "support", "sales"])


def openai_agents(port, stream=False):
    from agents import Agent, Runner, SQLiteSession, function_tool, set_default_openai_api
    from fastapi import FastAPI
    from fastapi.responses import StreamingResponse
    from pydantic import BaseModel

    set_default_openai_api("chat_completions")
    app, agent, sessions = FastAPI(), Agent(name="support", model="script", tools=[function_tool(refund)]), {}

    class ChatRequest(BaseModel):
        message: str
        session_id: str

    async def events(result):
        async for event in result.stream_events():
            if event.type == "raw_response_event":
                yield f"data: {event.data.model_dump_json()}\n\n"

    @app.post("/chat")
    async def chat(request: ChatRequest):
        if request.session_id not in sessions:
            sessions[request.session_id] = SQLiteSession(request.session_id)
        session = sessions[request.session_id]
        if stream:
            result = Runner.run_streamed(agent, request.message, session=session)
            return StreamingResponse(events(result), media_type="text/event-stream")
        result = await Runner.run(agent, request.message, session=session)
        return {"final_output": result.final_output}

    serve(app, port)


def openai_agents_stream(port):
    openai_agents(port, stream=True)


GRAPH = """
from __main__ import refund
from langchain.agents import create_agent
from langchain_openai import ChatOpenAI

graph = create_agent(ChatOpenAI(model="script", use_responses_api=False), tools=[refund])
"""


def langgraph(port):
    from langgraph_cli.cli import cli

    Path("graph.py").write_text(GRAPH)
    Path("langgraph.json").write_text(json.dumps({"dependencies": ["."], "graphs": {"agent": "./graph.py:graph"}}))
    cli(["dev", "--no-browser", "--no-reload", "--host", HOST, "--port", str(port)])


def run_node(file, port):
    # Node ends when its input closes, so that it does not outlive this process.
    # It looks for packages beside the script, so it gets a copy in the working directory.
    script = shutil.copy(Path(__file__).with_name(file), ".")
    if packages := os.environ.get("PYTHONPATH"):
        Path("node_modules").symlink_to(Path(packages, "node_modules"))
    node = subprocess.Popen(["node", script, str(port)], stdin=subprocess.PIPE)
    sys.exit(node.wait())


def ai_sdk(port):
    run_node("ai_sdk.mjs", port)


def voltagent(port):
    # Otherwise VoltAgent downloads a list of models.
    os.environ["NODE_ENV"] = "production"
    run_node("voltagent.mjs", port)


def genkit(port):
    run_node("genkit.mjs", port)


def mcp(port):
    from mcp.server.mcpserver import MCPServer
    from openai import AsyncOpenAI

    server, client = MCPServer("support"), AsyncOpenAI()

    @server.tool()
    async def ask(question: str) -> str:
        """Asks the support agent."""
        reply = await client.chat.completions.create(model="script", messages=[{"role": "user", "content": question}])
        return reply.choices[0].message.content

    server.run(transport="streamable-http", host=HOST, port=port)


def agno(port):
    from agno.agent import Agent
    from agno.db.sqlite import SqliteDb
    from agno.models.openai import OpenAIChat
    from agno.os import AgentOS

    model, db = OpenAIChat(id="script"), SqliteDb(db_file="agno.db")
    agent = Agent(name="Support", model=model, db=db, tools=[refund], add_history_to_context=True, telemetry=False)
    serve(AgentOS(agents=[agent], telemetry=False).get_app(), port)


def gradio(port):
    from gradio import ChatInterface
    from openai import OpenAI

    client = OpenAI()

    def respond(message, history):
        messages, text = [*history, {"role": "user", "content": message}], ""
        for chunk in client.chat.completions.create(model="script", messages=messages, stream=True):
            if chunk.choices[0].delta.content is not None:
                text += chunk.choices[0].delta.content
                yield text

    ChatInterface(respond).launch(server_name=HOST, server_port=port)


def mlflow(port):
    from agents import Agent, Runner, function_tool, set_default_openai_api
    from mlflow import tracing
    from mlflow.genai.agent_server import AgentServer, invoke
    from mlflow.types.responses import ResponsesAgentResponse

    tracing.disable()
    set_default_openai_api("chat_completions")
    agent = Agent(name="support", model="script", tools=[function_tool(refund)])

    @invoke()
    async def respond(request):
        result = await Runner.run(agent, [it.model_dump(exclude_none=True) for it in request.input])
        return ResponsesAgentResponse(output=[it.to_input_item() for it in result.new_items])

    serve(AgentServer("ResponsesAgent").app, port)


ENTITY = """
from __main__ import refund
from agent_framework import Agent
from agent_framework.openai import OpenAIChatCompletionClient

agent = Agent(client=OpenAIChatCompletionClient(model="script"), name="support", tools=[refund])
"""


def devui(port):
    from agent_framework import devui

    # An agent in a directory has that name as its ID. One in `entities` gets a random ID at each start.
    Path("entities/support").mkdir(parents=True, exist_ok=True)
    Path("entities/support/__init__.py").write_text(ENTITY)
    # DevUI allows this only on loopback. Set DEVUI_AUTH_TOKEN to require a token.
    devui.serve(entities_dir="entities", host=HOST, port=port, auth_enabled="DEVUI_AUTH_TOKEN" in os.environ)


def chatkit_store():
    from chatkit.store import Store
    from chatkit.types import Page

    threads, items = {}, {}

    class MemoryStore(Store):
        async def load_thread(self, thread_id, context):
            return threads[thread_id]

        async def save_thread(self, thread, context):
            threads[thread.id] = thread

        async def load_thread_items(self, thread_id, after, limit, order, context):
            found = items.get(thread_id, [])
            return Page(data=(found if order == "asc" else found[::-1])[:limit])

        async def add_thread_item(self, thread_id, item, context):
            items.setdefault(thread_id, []).append(item)

        async def unused(self, *args, **kwargs):
            raise NotImplementedError

        load_threads = load_item = save_item = delete_thread = delete_thread_item = unused
        load_attachment = save_attachment = delete_attachment = unused

    return MemoryStore()


def chatkit(port):
    from agents import Agent, Runner, function_tool, set_default_openai_api
    from chatkit.agents import AgentContext, simple_to_agent_input, stream_agent_response
    from chatkit.server import ChatKitServer, StreamingResult
    from fastapi import FastAPI, Request, Response
    from fastapi.responses import StreamingResponse

    set_default_openai_api("chat_completions")
    agent = Agent(name="support", model="script", tools=[function_tool(refund)])

    class Server(ChatKitServer):
        async def respond(self, thread, input_user_message, context):
            page = await self.store.load_thread_items(thread.id, None, 100, "asc", context)
            run = AgentContext(thread=thread, store=self.store, request_context=context)
            result = Runner.run_streamed(agent, await simple_to_agent_input(page.data), context=run)
            async for event in stream_agent_response(run, result):
                yield event

    app, server = FastAPI(), Server(chatkit_store())

    @app.post("/chatkit")
    async def process(request: Request):
        result = await server.process(await request.body(), {})
        if isinstance(result, StreamingResult):
            return StreamingResponse(result, media_type="text/event-stream")
        return Response(result.json, media_type="application/json")

    serve(app, port)


def start_model():
    script = ThreadingHTTPServer((HOST, 0), Model)
    threading.Thread(target=script.serve_forever, daemon=True).start()
    os.environ.update(OFFLINE, OPENAI_API_KEY="none", OPENAI_BASE_URL=f"http://{HOST}:{script.server_port}/v1")


if __name__ == "__main__":
    start_model()
    globals()[sys.argv[1].replace("-", "_")](int(sys.argv[2]))
