using System.Text;
using Redis.Server.Engine.Commands;

namespace Redis.Server.Tests.Simulation;

/// <summary>Everything that was sent and received on one connection of a generated client.</summary>
internal sealed class ClientHistory
{
    private readonly Func<SimulatedNode, Moment> _now;
    private int _answered;
    private bool _wasHeldAtEnd;

    public ClientHistory(string name, SimulatedNode node, Func<SimulatedNode, Moment> now)
    {
        (Name, Node, _now) = (name, node, now);
        Connection = node.Connect();
        Connection.Received = OnReceived;
        Node server = node.Server;
        Connection.Ended = () =>
        {
            ClosedAt = now(node).Time;
            HasEndedWithNode = node is not { IsUp: true, IsStopping: false } || node.Server != server;
            SnapshotsAtEnd = now(node).Snapshots;
            _wasHeldAtEnd = !HasEndedWithNode && node.Held is not null;
            HasEndedInOutage = !HasEndedWithNode
                && node.ExpiredAt >= (Pending?.Sent.Time ?? Operations.LastOrDefault()?.Sent.Time);

            // Subscribers are dismissed after a snapshot, and the connections of a deleted user are closed.
            if (!HasEndedWithNode && name[0] == Workload.General && !MayBeKilled && !HasTimedOutBehindScript
                && !KnowsRole && DismissedWhile is null && !MayBeResetAfterFailedLogin && !HasEndedInOutage
                && !IsClosedInsteadOfError)
            {
                throw new SimulationException("connection closed", $"n{node.Id} closed {name} without cause");
            }
        };
    }

    /// <summary>The first letter is its role in <see cref="Workload"/>.</summary>
    public string Name { get; }

    public SimulatedNode Node { get; }

    public SimulatedClient Connection { get; }

    public List<Operation> Operations { get; } = [];

    /// <summary>The oldest request without a reply.</summary>
    public Operation? Pending => _answered < Operations.Count ? Operations[_answered] : null;

    public TimeSpan? ClosedAt { get; private set; }

    /// <summary>Whether the client closed the connection, rather than its node.</summary>
    public bool HasLeft { get; private set; }

    /// <summary>Whether the connection ended because its node did.</summary>
    public bool HasEndedWithNode { get; private set; }

    /// <summary>As <see cref="Moment.Snapshots"/>, when the node ended the connection.</summary>
    public long? SnapshotsAtEnd { get; private set; }

    /// <summary>
    /// The blocking command that a running node has answered by ending the connection, if any. A held node does so at
    /// once, and the reset that unread input causes may discard its earlier errors.
    /// </summary>
    public Operation? DismissedWhile => SnapshotsAtEnd is null || HasEndedWithNode ? null
        : Operations.Skip(_answered).Take(_wasHeldAtEnd ? int.MaxValue : 1)
            .FirstOrDefault(one => one.Command?.Has(CommandFlags.Blocking) == true);

    /// <summary>Whether its node closed it after an outage that was long enough to send clients away.</summary>
    public bool HasEndedInOutage { get; private set; }

    /// <summary>The first unanswered pop, or EXEC with one. Only that may outlast an outage.</summary>
    public Operation? PendingPop => Operations.Skip(_answered).FirstOrDefault(one => one.MayPop || (one.Name == "exec"
        && Operations.TakeWhile(earlier => earlier != one).Reverse().TakeWhile(queued => queued.Name != "exec")
            .Any(queued => queued.MayPop)));

    /// <summary>Whether an operator has named it in CLIENT KILL.</summary>
    public bool MayBeKilled { get; set; }

    /// <summary>Whether an operator has named it in CLIENT UNBLOCK.</summary>
    public bool MayBeUnblocked { get; set; }

    /// <summary>Whether it can do nothing without a login, and so leaves if that fails.</summary>
    public bool NeedsLogin { get; init; }

    public bool IsReadingPaused { get; private set; }

    /// <summary>Whether a reply may have arrived long after it was sent.</summary>
    public bool HasPausedReading { get; private set; }

    /// <summary>The last moment at which it received a reply, or could not have received one.</summary>
    public TimeSpan ProgressAt { get; set; }

    /// <summary>The request with which it has subscribed to the news, once that is confirmed.</summary>
    public Operation? Subscription { get; private set; }

    /// <summary>The messages of its subscription.</summary>
    public List<string> Messages { get; } = [];

    /// <summary>The GET of each key that it has cached and for which no invalidation has arrived.</summary>
    public Dictionary<string, Operation> Cached { get; } = [];

    /// <summary>A node disconnects such a client when its role changes.</summary>
    private bool KnowsRole => Operations.Exists(one => one.Name is "role" or "hello" or "info");

    /// <summary>
    /// A lagging node may refuse the new password. As in Redis, a long request after that is a protocol error, and the
    /// reset that unread input causes may discard both errors.
    /// </summary>
    private bool MayBeResetAfterFailedLogin => _answered == 0 && Operations is [{ Name: "auth" } login, ..]
        && Ascii.Equals(login.Request.Args[^1], Swarm.NewPassword) && login.Sent.Applied < login.Sent.Committed
        && Operations.Exists(one => one.Request.Args.Length > 10 || one.Request.Args.Any(arg => arg.Length > 16384));

    /// <summary>After the timeout, a pop, script or transaction that cannot wait ends its connection.</summary>
    private bool IsClosedInsteadOfError => Operations.Skip(_answered)
        .Any(one => (one.Name == "exec" || one.Command?.TakesIf is not null) && Node.OverdueAt >= one.Sent.Time);

    private bool HasTimedOutBehindScript => _answered > 0 && Operations[_answered - 1] is var last
        && Replies.IsUnknown(last.Reply!.Raw) && Node.ScriptOverdueAt >= last.Sent.Time;

    public void PauseReading(bool isPaused)
    {
        IsReadingPaused = isPaused;
        HasPausedReading |= isPaused;
        ProgressAt = _now(Node).Time;
        Connection.PauseReading(isPaused);
    }

    public void Close()
    {
        HasLeft |= ClosedAt is null;
        ClosedAt ??= _now(Node).Time;
        Connection.Dispose();
    }

    /// <summary>A node that lacks the entry with the new password knows it only as that of nodes.</summary>
    private bool IsTakenForNode(Reply reply) => reply.Raw.AsSpan().IndexOf("NOPERM User default"u8) >= 0
        && Pending is { } pending && pending.Sent.Applied < pending.Sent.Committed
        && Operations.Exists(one => one.Name == "auth" && Ascii.Equals(one.Request.Args[^1], Swarm.NewPassword));

    private void OnReceived(Reply reply)
    {
        if (reply.Kind == '>' && reply.Elements[0].AsString == "invalidate")
        {
            if (reply.Elements[1].IsNull)
                Cached.Clear();

            foreach (Reply key in reply.Elements[1].Elements)
                Cached.Remove(key.AsString);
        }
        else if (Name[0] == Workload.Subscriber
            && reply.Elements is [{ AsString: "message" or "pmessage" or "smessage" }, Reply topic, .., Reply message])
        {
            if (topic.AsString == "news")
                Messages.Add(message.AsString);
        }
        else if (IsTakenForNode(reply))
        {
            Close(); // as after a failed login
        }
        else
        {
            Operation operation = Pending
                ?? throw new SimulationException("extra reply", $"{Name}@n{Node.Id} received {reply} for no request");
            _answered++;
            (operation.Reply, operation.Answered) = (reply, _now(Node));
            ProgressAt = operation.Answered.Time;
            operation.MetBusyNode = Node.BusyAt >= operation.Sent.Time;
            operation.MayBeCutShort = reply.IsNull && operation.Command?.Has(CommandFlags.Blocking) == true
                && (MayBeUnblocked || Node.IsStopping || !Node.IsUp);
            if (Name[0] == Workload.Subscriber && reply.Elements is [_, { AsString: "news" }, _])
                Subscription = operation;

            if (Name[0] == Workload.Tracker && operation.Name == "get" && reply.Kind != '-')
                Cached[Encoding.Latin1.GetString(operation.Request.Args[1])] = operation;

            // Nor can a client cache without tracking.
            bool isNeeded =
                operation.Name == "auth" ? NeedsLogin : Name[0] == Workload.Tracker && operation.Name != "get";
            if (isNeeded && reply.Kind == '-')
                Close();
        }
    }
}
