namespace Redis.Server.Frontend;

/// <summary>
/// Makes clients wait that do not read their replies: no further reply is made before there is room. Other clients go
/// on. Application's turn only.
/// </summary>
/// <remarks>
/// A write is applied when its entry is, and answered then: for those, as for what another node answers, there is the
/// output limit.
/// </remarks>
internal sealed class UnreadReplies(IApplyLoop application)
{
    /// <summary>Bytes that may wait to be sent before more are made or asked for.</summary>
    public const int Most = 32 * 1024 * 1024;

    /// <summary>Whether a request of this kind has to wait; its stream then goes on by itself.</summary>
    public bool HoldBack(RequestStream stream, RequestKind kind)
    {
        if (stream.Output.Waiting <= Most || kind is not (RequestKind.Read or RequestKind.Local)
            || stream.Output.IsClosed)
        {
            return false;
        }

        if (!stream.IsUnread)
        {
            stream.IsUnread = true;
            _ = GoOnAsync(stream);
        }

        return true;
    }

    private async Task GoOnAsync(RequestStream stream)
    {
        await stream.Output.EmptiedAsync().ConfigureAwait(false);
        stream.IsUnread = false;
        application.Add(Work.Advance(stream));
        application.Signal();
    }
}
