namespace Redis.Server.Tests.Harness;

/// <summary>Reads one field of INFO, of a node or a real Redis.</summary>
internal static class InfoField
{
    public static async Task<string> ReadAsync(TestClient client, string name)
    {
        string line = (await client.CallAsync("INFO")).AsString.Split("\r\n")
            .First(line => line.StartsWith(name + ":", StringComparison.Ordinal));
        return line[(name.Length + 1)..];
    }

    public static async Task<string> ReadAsync(TestNode node, string name)
    {
        using TestClient client = await node.ConnectAsync();
        return await ReadAsync(client, name);
    }
}
