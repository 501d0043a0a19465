using System.Text;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// A client gets a message exactly if the message has reached its node between its SUBSCRIBE and its UNSUBSCRIBE, also
/// if these are pipelined after other changes of subscriptions.
/// </summary>
internal static class SubscriptionOrderChecker
{
    /// <summary>The channels that this rule judges begin with it.</summary>
    public const string ChannelPrefix = "call";

    public static void Check(RunHistory history)
    {
        ILookup<string, Operation> published = history.Operations
            .Where(one => one is { Name: "publish", Reply.Kind: ':', SharesEntries: false })
            .Where(one => ChannelOf(one).StartsWith(ChannelPrefix, StringComparison.Ordinal) && KeepsPlace(one))
            .ToLookup(ChannelOf);
        foreach (ClientHistory client in history.Clients.Where(client => client.Name[0] == Workload.Subscriber))
        {
            foreach (IGrouping<string, Operation> changes in client.Operations
                .Where(one => one is { Name: "subscribe" or "unsubscribe", Inner.Args.Length: 2 }).GroupBy(ChannelOf)
                .Where(changes => changes.Key.StartsWith(ChannelPrefix, StringComparison.Ordinal))
                .Where(changes => changes.All(change => IsOrdered(change, history))))
            {
                foreach (Operation publish in published[changes.Key].Where(one => one.Client.Node == client.Node))
                    CheckMessage(publish, [.. changes], history);
            }
        }
    }

    private static void CheckMessage(Operation publish, Operation[] changes, RunHistory history)
    {
        if (changes.Any(change => change.ArrivedAt == publish.ArrivedAt))
            return;

        ClientHistory client = changes[0].Client;
        Operation? before = changes.LastOrDefault(change => change.ArrivedAt < publish.ArrivedAt);
        Operation? after = changes.FirstOrDefault(change => change.ArrivedAt > publish.ArrivedAt);
        bool isDue = before is { Subscribes: true };
        bool hasHadTime = after is { Subscribes: false }
            || (history.OpenWhenSettled.Contains(client) && publish.Answered.Committed <= history.SettledIndex);
        bool isReceived = client.OtherMessages.Contains(Encoding.Latin1.GetString(publish.Inner.Args[2]));
        bool isOutOfOrder = isReceived ? !isDue : isDue && hasHadTime;

        // A paused write can only fall behind, so a change that has arrived while it waited must explain the outcome.
        bool mayBeOvertaken = changes.Any(change => change.Subscribes == isReceived
            && change.ArrivedAt > publish.ArrivedAt && change.ArrivedAt < publish.Answered.Time);
        if (isOutOfOrder && !(mayBeOvertaken && Exemptions.PausedWrite(publish)))
        {
            throw new SimulationException("order of arrival",
                $"{client.Name} has {(isReceived ? "received" : "missed")} {publish}, between {before} and {after}");
        }
    }

    private static string ChannelOf(Operation operation) => Encoding.Latin1.GetString(operation.Inner.Args[1]);

    private static bool IsOrdered(Operation change, RunHistory history) =>
        change.Reply is { Kind: not '-' } && KeepsPlace(change)
        && !Exemptions.OverdueSubscription(change) && !Exemptions.SubscriptionOnFullDisk(change)
        && !Exemptions.UnsubscribedWithoutLog(change)
        && !Exemptions.EarlierVersion(history, change.Sent.Applied, GroupVersion.SubscriberCounts);

    /// <summary>Whether the requests that were unanswered when it arrived are all of its own kind.</summary>
    private static bool KeepsPlace(Operation request) => request.ArrivedAt is { } arrivedAt && request.Client.Operations
        .TakeWhile(earlier => earlier != request).Where(earlier => earlier.Answered.Time > arrivedAt)
        .All(earlier => IsChange(request) ? IsChange(earlier) : earlier.Name is "publish" or "spublish");

    private static bool IsChange(Operation request) => request.Name.EndsWith("subscribe", StringComparison.Ordinal);
}
