using System.Diagnostics;
using System.Globalization;
using System.Text;

namespace Redis.Server.Tests.Harness;

/// <summary>
/// Named clients, some of which may be blocked. They connect to the given ports in turn. Records what each receives
/// after each line.
/// </summary>
internal sealed class WaitingClients : IDisposable
{
    private readonly SortedDictionary<string, OracleConnection> _clients = new(StringComparer.Ordinal);
    private readonly Dictionary<string, string> _ids = [];
    private readonly Dictionary<string, int> _unanswered = [];
    private readonly SortedDictionary<string, string> _heard = new(StringComparer.Ordinal);
    private readonly OracleConnection[] _controls;
    private readonly int[] _ports;
    private readonly int _version;

    public WaitingClients(int[] ports, int version)
    {
        (_ports, _version) = (ports, version);
        _controls = [.. ports.Select(port => new OracleConnection(port, version))];
        Until(() => Waiting == 0); // the clients of an earlier conversation
        _controls[0].Run([new Request("FLUSHALL")]);
    }

    /// <summary>
    /// Sends a line such as "a: BLPOP k 0" or "a: MULTI | LPUSH k v | EXEC"; {b} is the id of client b. "a hears" sends
    /// nothing and waits until client a receives something.
    /// </summary>
    public void Say(string line)
    {
        _heard.Clear();
        if (line.EndsWith(" hears", StringComparison.Ordinal))
        {
            string listener = line[..^" hears".Length];
            Until(() => _heard.ContainsKey(listener));
            return;
        }

        int colon = line.IndexOf(": ", StringComparison.Ordinal);
        OracleConnection speaker = Client(line[..colon]);
        foreach (string command in line[(colon + 2)..].Split(" | "))
        {
            speaker.Send(WithIds(command));
            _unanswered[line[..colon]]++;
        }
    }

    /// <summary>
    /// Whether a line's client is still waiting for a reply. Redis drops a client's unread requests when it
    /// disconnects, whereas this server does not.
    /// </summary>
    public bool IsBusy(string line) =>
        _unanswered.GetValueOrDefault(line[..line.IndexOf(':', StringComparison.Ordinal)]) > 0;

    /// <summary>
    /// Returns the replies caused by the last line and the number of blocked clients. The server must have sent all
    /// those replies by the time it answers another client.
    /// </summary>
    public (string Heard, int Waiting) CollectNow()
    {
        // Within one event-loop iteration Redis writes in any order; the second read is answered in a later one.
        CatchUp();
        CatchUp();
        Listen();
        return (Heard, Waiting);
    }

    /// <summary>Collects the replies to the last line, and returns once the expected amount has arrived.</summary>
    public (string Heard, int Waiting) CollectExpected((string Heard, int Waiting) expected)
    {
        Until(() => Heard.Length >= expected.Heard.Length && Waiting == expected.Waiting);
        return (Heard, Waiting);
    }

    public void Dispose()
    {
        foreach (OracleConnection client in _controls.Concat(_clients.Values))
            client.Dispose();
    }

    private int Waiting => _controls.Sum(control =>
    {
        const string Field = "blocked_clients:";
        string info = control.Run([new Request("INFO", "clients")])[0].AsString;
        return int.Parse(info[(info.IndexOf(Field, StringComparison.Ordinal) + Field.Length)..].Split('\r')[0],
            CultureInfo.InvariantCulture);
    });

    private string Heard => string.Join(" | ", _heard.Select(pair => $"{pair.Key}: {pair.Value}"));

    private void Until(Func<bool> isDone)
    {
        Stopwatch waited = Stopwatch.StartNew();
        for (Listen(); !isDone() && waited.Elapsed < Eventually.Limit; Listen())
            CatchUp();
    }

    /// <summary>Makes every node apply what is committed.</summary>
    private void CatchUp() => Array.ForEach(_controls, control => control.Run([new Request("DBSIZE")]));

    private void Listen()
    {
        foreach ((string name, OracleConnection client) in _clients)
        {
            foreach (Reply reply in client.Poll())
            {
                _heard[name] = _heard.GetValueOrDefault(name) + reply;
                _unanswered[name]--;
            }
        }
    }

    private OracleConnection Client(string name)
    {
        if (_clients.TryGetValue(name, out OracleConnection? known))
            return known;
        OracleConnection client = new(_ports[_clients.Count % _ports.Length], _version);
        _ids.Add(name, client.Run([new Request("CLIENT", "ID")])[0].AsString);
        _clients.Add(name, client);
        _unanswered.Add(name, 0);
        return client;
    }

    private Request WithIds(string command)
    {
        byte[][] words = Request.Parse(command).Args;
        for (int i = 0; i < words.Length; i++)
        {
            if (words[i] is [(byte)'{', .., (byte)'}'])
            {
                string name = Encoding.Latin1.GetString(words[i][1..^1]);
                Client(name);
                words[i] = Encoding.Latin1.GetBytes(_ids[name]);
            }
        }

        return new Request(words);
    }
}
