using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Clients;

/// <summary>Consecutive requests of one client that change its subscriptions, and wait together.</summary>
internal sealed class SubscriptionChange(ClientConnection client)
{
    public ClientConnection Client => client;

    /// <summary>Runs the first of the requests, and writes its reply. Null until that is the client's oldest.</summary>
    public Action<RespWriter>? Run { get; set; }

    /// <summary>Whether the client will be subscribed to each topic after the requests.</summary>
    public Dictionary<Topic, bool> Intents { get; } = [];

    /// <summary>The sequence number, within its connection, of the last of the requests.</summary>
    public long LastRequestNumber { get; set; }

    /// <summary>Whether one of the requests subscribes. Unsubscribing succeeds even without a leader.</summary>
    public bool Subscribes { get; private set; }

    /// <summary>The tick count at which the wait began.</summary>
    public long Since { get; } = Platform.TickCount;

    public bool IsFinished { get; set; }

    /// <summary>Whether the connection ends, so that the requests that subscribe get no reply.</summary>
    public bool IsAbandoned { get; set; }

    /// <summary>
    /// Collects the client's unanswered requests after its earlier changes, as far as they change subscriptions and
    /// their names fit into the capacity, in bytes. Returns null if there is none.
    /// </summary>
    public static SubscriptionChange? Collect(
        ClientConnection client, IReadOnlyList<SubscriptionChange> earlier, long capacity)
    {
        SubscriptionChange change = new(client);
        RequestParser parser = new() { MaxBulkLength = int.MaxValue };
        long first = Math.Max(client.Requests.LastAnswered, earlier is [.., var last] ? last.LastRequestNumber : 0) + 1;
        for (long number = first; number <= client.Requests.LastPublished; number++)
        {
            ClientRequest request = client.Requests[number];
            if (request.Kind == RequestKind.Reply)
                continue; // it was refused on arrival
            if (request is not { Kind: RequestKind.Local, Command: LocalCommand { Subscription: var (kind, adds) } })
                break;

            parser.Parse(request.Payload.Span, out _);
            byte[][] names = [.. parser.Args(request.Payload.Span).From(1).ToList()];
            capacity -= adds ? names.Sum(static name => name.LongLength + SubscribersPayload.TopicOverhead) : 0;
            if (adds && capacity < 0)
                break;

            change.AddIntents(names, kind, adds, earlier);
            change.LastRequestNumber = number;
        }

        return change.LastRequestNumber > 0 ? change : null;
    }

    private void AddIntents(
        byte[][] names, SubscriptionKind kind, bool subscribes, IReadOnlyList<SubscriptionChange> earlier)
    {
        // An unsubscribe command without names covers the current subscriptions and those that still wait.
        Subscriptions current = LocalClient.Of(client).Subscriptions;
        if (names.Length == 0)
        {
            IEnumerable<Topic> waiting = earlier.Append(this).SelectMany(static change => change.Intents.Keys);
            names = [.. current.NamesOf(kind), .. waiting.Select(static topic => topic.Name)];
        }

        Subscribes |= subscribes;
        foreach (Topic topic in names.Select(name => new Topic(kind, name)))
        {
            if (subscribes || current.Contains(topic) || earlier.Any(change => change.Intents.ContainsKey(topic)))
                Intents[topic] = subscribes;
            else
                Intents.Remove(topic); // cancels a subscription earlier in this change, if any
        }
    }
}
