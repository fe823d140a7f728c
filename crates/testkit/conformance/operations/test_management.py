"""`/keys` of one server, through OpenRouter's SDK, which validates each response."""

from openrouter import OpenRouter

from conftest import API, until


def test_the_sdk_manages_keys(server):
    owners = {"organisations": {"acme": {}}, "workspaces": {"search": {"organisation": "acme"}}}
    server.start("--config", server.write("server.yaml", server.resources("alpha") | owners))
    secret = server.run("keys", "create", "--name", "manager", "--management")
    until(lambda: server.client.get(f"{API}/v1/keys", headers={"authorization": f"Bearer {secret}"}).status_code == 200)

    with OpenRouter(api_key=secret, server_url=f"{API}/api/v1") as client:
        key = client.api_keys.create(name="ci", limit=5, workspace_id="search").data
        client.api_keys.update(hash=key.hash, limit=7)
        assert client.api_keys.get(hash=key.hash).data.limit == 7
        client.api_keys.create(name="outside of a workspace")
        assert len(client.api_keys.list().data) == 2
        client.api_keys.delete(hash=key.hash)
        assert [key.name for key in client.api_keys.list().data] == ["outside of a workspace"]
