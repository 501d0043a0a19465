namespace Redis.Server.Engine;

/// <summary>The pub/sub components attached to a <see cref="CommandContext"/>.</summary>
internal static class PubSubParts
{
    extension(CommandContext context)
    {
        /// <summary>This node's subscriptions, to which PUBLISH delivers.</summary>
        public Channels Channels => context.Parts.Get(static _ => new Channels());
    }
}
