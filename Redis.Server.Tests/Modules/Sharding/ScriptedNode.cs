using System.Buffers;
using System.Text;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>A stand-in for another group's leader in the simulated network, whose replies a test chooses.</summary>
internal sealed class ScriptedNode : IDisposable
{
    private readonly SimulatedProcess _process;
    private readonly Func<string[], string, string> _answer;
    private string _word = "";
    private Queue<string> _script = new(["usual"]);

    /// <param name="cluster">Its network.</param>
    /// <param name="answer">Returns the RESP reply to a request, given the script's word for it.</param>
    public ScriptedNode(SimulatedCluster cluster, Func<string[], string, string> answer)
    {
        Machine = cluster.AddOutsider();
        (_process, _answer) = (new SimulatedProcess(cluster, Machine) { IsServer = false }, answer);
        _ = _process.Listen(SimulatedNode.Port, socket => _ = ServeAsync((SimulatedSocket)socket));
    }

    public SimulatedNode Machine { get; }

    public List<string[]> Received { get; } = [];

    /// <summary>Sets the replies to the requests that contain a word.</summary>
    /// <param name="word">The word.</param>
    /// <param name="replies">
    /// Separated by "|"; the last one repeats. Each is RESP, empty for silence, or a word for the answer function.
    /// </param>
    public void Script(string word, string replies) => (_word, _script) = (word, new(replies.Split('|')));

    public void Dispose() => _process.Kill();

    private async Task ServeAsync(SimulatedSocket socket)
    {
        ArrayBufferWriter<byte> input = new();
        while (await socket.ReceiveAsync(input.GetMemory(4096)).ConfigureAwait(false) is > 0 and int count)
        {
            input.Advance(count);
            if (Reply.TryRead(input.WrittenSpan, out _) is not { } request)
                continue;

            input.ResetWrittenCount();
            Received.Add([.. request.Elements.Select(word => Encoding.Latin1.GetString(word.Text))]);
            string reply = !Received[^1].Contains(_word) ? "usual"
                : _script.Count > 1 ? _script.Dequeue() : _script.Peek();
            if (reply.Length > 0)
            {
                reply = char.IsLetter(reply[0]) ? _answer(Received[^1], reply) : reply;
                await socket.SendAsync(Encoding.Latin1.GetBytes($"{reply}\r\n")).ConfigureAwait(false);
            }
        }
    }
}
