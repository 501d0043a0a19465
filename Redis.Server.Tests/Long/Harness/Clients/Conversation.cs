using System.Globalization;
using System.Text;

namespace Redis.Server.Tests.Harness;

/// <summary>
/// Several named clients of one server, and what each receives: replies and push messages in wire order. A client whose
/// name ends in 3 uses RESP3. Given the ports of several nodes, the clients connect to them in turn.
/// </summary>
internal sealed class Conversation(params int[] ports) : IDisposable
{
    private readonly SortedDictionary<string, TestClient> _clients = new(StringComparer.Ordinal);
    private int _sync;

    /// <summary>The received messages, one per line: "name: message".</summary>
    public List<string> Heard { get; } = [];

    /// <summary>
    /// Runs lines such as "a: SUBSCRIBE c1 c2" or "a: MULTI | SET k v | EXEC", which is sent as one pipeline. {b} is
    /// the id of client b and {addr:b} its address. Quotes and escapes are those of redis-cli; # begins a comment.
    /// </summary>
    public async Task HoldAsync(string script)
    {
        foreach (string line in script.Split('\n',
            StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries))
        {
            if (line.StartsWith('#'))
                continue;
            Heard.Add("> " + line);
            int colon = line.IndexOf(": ", StringComparison.Ordinal);
            TestClient speaker = await ClientAsync(line[..colon]);
            List<Request> requests = [];
            foreach (string command in line[(colon + 2)..].Split(" | "))
                requests.Add(await RequestAsync(command)); // one by one: several may ask the same client for its id
            await speaker.SendAsync(TestClient.Encode(requests));
            await SynchronizeAsync(speaker);
        }
    }

    public void Dispose()
    {
        foreach (TestClient client in _clients.Values)
            client.Dispose();
    }

    private async Task<Request> RequestAsync(string command)
    {
        byte[][] words = Request.Parse(command).Args;
        for (int i = 0; i < words.Length; i++)
        {
            if (words[i] is [(byte)'{', .., (byte)'}'])
                words[i] = Encoding.Latin1.GetBytes(await MeaningOfAsync(Encoding.Latin1.GetString(words[i][1..^1])));
        }

        return new Request(words);
    }

    /// <summary>A client's id, or its address if the name is prefixed with "addr:".</summary>
    private async Task<string> MeaningOfAsync(string placeholder)
    {
        string[] parts = placeholder.Split(':');
        TestClient client = await ClientAsync(parts[^1]);
        string id = (await client.CallAsync("CLIENT", "ID")).AsString;
        return parts.Length == 1 ? id : client.Address;
    }

    private async Task<TestClient> ClientAsync(string name)
    {
        if (_clients.TryGetValue(name, out TestClient? known))
            return known;
        TestClient client = await TestClient.ConnectAsync(ports[_clients.Count % ports.Length]);
        _clients.Add(name, client);
        if (name.EndsWith('3'))
            await client.CallAsync("HELLO", "3");
        return client;
    }

    /// <summary>
    /// Drains all messages in flight by sending a PING, whose reply follows them. The sending client goes first, and
    /// twice: its first PING may share a batch with the command, whose effects on other clients are sent after the
    /// batch.
    /// </summary>
    private async Task SynchronizeAsync(TestClient speaker)
    {
        string name = _clients.First(entry => entry.Value == speaker).Key;
        await HearAsync(name, speaker);
        foreach (int port in ports.Length > 1 ? ports : [])
        {
            // A read makes the node apply what is committed.
            using TestClient reader = await TestClient.ConnectAsync(port);
            await reader.CallAsync("DBSIZE");
        }

        foreach ((string other, TestClient client) in _clients.Prepend(new(name, speaker)).ToArray())
        {
            if (_clients.ContainsKey(other))
                await HearAsync(other, client);
        }
    }

    /// <summary>Splits what was heard into exchanges, each a line that was said and what followed it.</summary>
    public static string[] ExchangesOf(IEnumerable<string> heard) =>
        string.Concat(heard.Select(line => $"\n{Descriptions.Remove(line)}")).Split("\n> ");

    private async Task HearAsync(string name, TestClient client)
    {
        string token = string.Create(CultureInfo.InvariantCulture, $"sync-{_sync++}");
        try
        {
            await client.SendAsync(TestClient.Encode(new Request("PING", token)));
            while (await client.ReadAsync() is { } reply
                && !(reply.AsString == token
                    || (reply.Elements is [{ AsString: "pong" }, { } last] && last.AsString == token)))
            {
                Heard.Add($"{name}: {ReplyText.Of(reply)}");
            }
        }
        catch (Exception exception) when (exception is IOException or System.Net.Sockets.SocketException)
        {
            Heard.Add($"{name} is closed");
            client.Dispose();
            _clients.Remove(name);
        }
        catch (OperationCanceledException)
        {
            throw new TimeoutException($"{name} gets no answer:\n{string.Join('\n', Heard.TakeLast(20))}");
        }
    }
}
