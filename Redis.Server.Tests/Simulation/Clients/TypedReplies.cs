using Redis.Server.Tools;

namespace Redis.Server.Tests.Simulation;

/// <summary>Requests to simulated nodes whose replies keep their RESP types, as in <see cref="ReplyText"/>.</summary>
internal static class TypedReplies
{
    public static string Ask(this SimulatedClient client, params string[] words) =>
        ReplyText.Of(client.Query(words));

    public static Reply Query(this SimulatedClient client, params string[] words) =>
        client.Exchange([new Request(words)])[0];

    public static string Ask(this SimulatedNode node, params string[] words)
    {
        using SimulatedClient client = node.Connect();
        return client.Ask(words);
    }

    public static Reply[] Exchange(this SimulatedClient client, IReadOnlyList<Request> requests)
    {
        client.Send(requests);
        return client.ReadReplies(requests.Count);
    }

    public static Reply[] ReadReplies(this SimulatedClient client, int count) =>
        [.. Enumerable.Range(0, count).Select(_ => client.ReadReply())];

    public static RaftInfo Info(this SimulatedNode node) => new(node.Call("INFO raft"));
}
