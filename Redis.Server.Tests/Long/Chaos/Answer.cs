namespace Redis.Server.Tests.Chaos;

/// <summary>The outcome of a batch of requests: their replies, or none if the connection closed or timed out.</summary>
internal sealed record Answer(RequestOutcome Fate, Reply[] Replies)
{
    /// <summary>Errors that guarantee that the request had no effect.</summary>
    private static readonly string[] Refusals = ["MOVED ", "ASK ", "CLUSTERDOWN ", "NOTLEADER ", "LOADING ",
        "NOCLUSTER ", "TRYAGAIN", "EXECABORT ", "MISCONF "];

    /// <summary>Errors that leave the outcome unknown.</summary>
    private static readonly string[] Doubts = ["TIMEOUT ", "UNBLOCKED "];

    public static Answer NotSent { get; } = new(RequestOutcome.Failed, []);

    public static Answer Lost { get; } = new(RequestOutcome.Unknown, []);

    public Reply Last => Replies[^1];

    public string Text =>
        Replies.Length == 0 ? Fate == RequestOutcome.Failed ? "not sent" : "no answer" : ReplyText.Of(Last);

    public static Answer Of(Reply[] replies) => new(FateOf(replies[^1]), replies);

    /// <exception cref="UnexpectedErrorException">An error that no fault explains.</exception>
    public static RequestOutcome FateOf(Reply reply)
    {
        if (reply.Kind != '-')
            return RequestOutcome.Done;
        string text = reply.AsString;
        return Array.Exists(Refusals, start => text.StartsWith(start, StringComparison.Ordinal)) ? RequestOutcome.Failed
            : Array.Exists(Doubts, start => text.StartsWith(start, StringComparison.Ordinal)) ? RequestOutcome.Unknown
            : throw new UnexpectedErrorException(text);
    }
}

/// <summary>An error reply that no injected fault can explain.</summary>
internal sealed class UnexpectedErrorException(string text) : Exception(text);
