using System.Globalization;
using System.Text.RegularExpressions;

namespace Redis.Server.Tests.Frontend.Commands;

/// <summary>
/// Replays a recorded conversation. A request line is "&gt; " and a redis-cli command, or "1&gt; " for client 1. The
/// next line is its reply (<see cref="ReplyText"/>), "(any)", or "(blocked)" if there is none yet. A following "1&lt; "
/// line is what client 1 received as a result. ":~" stands for any number, and {1} for the id of client 1.
/// </summary>
internal sealed partial class RecordedConversation(int port, int version) : IDisposable
{
    private readonly Dictionary<string, TestClient> _clients = [];
    private readonly Dictionary<string, string> _ids = [];

    // The clients that expect more messages, each with its pending read.
    private readonly SortedDictionary<string, Task<string>> _listening = new(StringComparer.Ordinal);
    private readonly HashSet<string> _subscribers = [];

    /// <summary>Sends the recorded requests and returns the transcript of this run.</summary>
    public async Task<IReadOnlyList<string>> HoldAsync(IReadOnlyList<string> written)
    {
        List<string> said = [];
        for (int i = 0, next; i < written.Count; i = next)
        {
            next = i + 1;
            while (next < written.Count && !RequestLine().IsMatch(written[next]))
                next++;
            Match line = RequestLine().Match(written[i]);
            await SayAsync(line.Groups["client"].Value, line.Groups["request"].Value, [.. written.Take((i + 1)..next)],
                said);
        }

        return said;
    }

    public void Dispose()
    {
        foreach (TestClient client in _clients.Values)
            client.Dispose();
    }

    private async Task SayAsync(string name, string line, IReadOnlyList<string> expected, List<string> said)
    {
        said.Add($"{name}> {line}");
        TestClient client = await ClientAsync(name);
        Request request = Request.Parse(ClientId().Replace(line, match => _ids[match.Groups[1].Value]));
        if (expected[0] == "(blocked)")
        {
            // A closed client stays blocked in the replicated state a little longer, and is not the one meant here.
            await Eventually.TrueAsync("those who left to wait no longer", AreAllWaitingAsync);
        }

        await client.SendAsync(TestClient.Encode(request));
        if (!_listening.ContainsKey(name)) // subscribers always listen
            _listening[name] = HearAsync(client);
        if (expected[0] == "(blocked)")
        {
            await Eventually.TrueAsync(
                $"client {name} to wait", async () => _listening[name].IsCompleted || await AreAllWaitingAsync());
        }
        else
        {
            await _listening[name];
        }

        said.Add(_listening[name].IsCompleted ? AsExpected(expected[0], Take(name)) : "(blocked)");
        if (request.Name.EndsWith("subscribe", StringComparison.Ordinal) && said[^1][0] != '-'
            && _subscribers.Add(name))
        {
            _listening[name] = HearAsync(client);
        }

        foreach (string later in expected.Skip(1))
        {
            string listener = later.Split('<')[0];
            if (!_listening.ContainsKey(listener) && _clients.TryGetValue(listener, out TestClient? quiet))
                _listening[listener] = HearAsync(quiet);
            if (_listening.TryGetValue(listener, out Task<string>? message))
            {
                await message;
                said.Add(AsExpected(later, $"{listener}< {Take(listener)}"));
            }
        }

        foreach (string listener in _listening.Where(pair => pair.Value.IsCompleted).Select(pair => pair.Key).ToArray())
            said.Add($"{listener}< {Take(listener)}");
    }

    /// <summary>Returns the received message. A subscriber keeps listening.</summary>
    private string Take(string name)
    {
        string heard = _listening[name].Result;
        _listening.Remove(name);
        if (heard == "closed")
        {
            _subscribers.Remove(name);
            _clients.Remove(name, out TestClient? client);
            client!.Dispose();
        }
        else if (_subscribers.Contains(name))
        {
            _listening[name] = HearAsync(_clients[name]);
        }

        return heard;
    }

    private static async Task<string> HearAsync(TestClient client)
    {
        try
        {
            return Unprintable()
                .Replace(ReplyText.Of(await client.ReadAsync()), match => $"\\x{(int)match.Value[0]:x2}");
        }
        catch (IOException)
        {
            return "closed";
        }
    }

    private async Task<bool> AreAllWaitingAsync()
    {
        int waiting = _listening.Count(pair => !pair.Value.IsCompleted && !_subscribers.Contains(pair.Key));
        string clients = await (await ClientAsync("watcher")).AskAsync("INFO", "clients");
        return clients.Contains(string.Create(CultureInfo.InvariantCulture, $"blocked_clients:{waiting}\r"),
            StringComparison.Ordinal);
    }

    private async Task<TestClient> ClientAsync(string name)
    {
        if (_clients.TryGetValue(name, out TestClient? known))
            return known;
        TestClient client = await TestClient.ConnectAsync(port);
        _clients.Add(name, client);
        if (version == 3)
            await client.CallAsync("HELLO", "3");
        _ids[name] = (await client.CallAsync("CLIENT", "ID")).AsString;
        return client;
    }

    /// <summary>The actual reply, or the expected text if its wildcards match.</summary>
    private static string AsExpected(string expected, string said)
    {
        string pattern = Regex.Escape(expected).Replace(":~", ":-?[0-9]+", StringComparison.Ordinal);
        return expected == "(any)" || Regex.IsMatch(Descriptions.Remove(said), $"^{pattern}$") ? expected : said;
    }

    [GeneratedRegex("^(?<client>[1-9]?)> (?<request>.*)$")]
    private static partial Regex RequestLine();

    [GeneratedRegex(@"\{([1-9])\}")]
    private static partial Regex ClientId();

    [GeneratedRegex("[^ -~]")]
    private static partial Regex Unprintable();
}
