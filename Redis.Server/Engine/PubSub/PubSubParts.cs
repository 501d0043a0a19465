namespace Redis.Server.Engine;

/// <summary>
/// Adds the pub/sub state to <see cref="CommandContext"/> as an extension property. The state is created on first use,
/// and stored in the context's <c>Parts</c>.
/// </summary>
internal static class PubSubParts
{
    extension(CommandContext context)
    {
        /// <summary>This node's subscriptions, to which PUBLISH delivers.</summary>
        public Channels Channels => context.Parts.Get(static _ => new Channels());

        /// <summary>The replicated numbers of all nodes' subscribers.</summary>
        public SubscriberCounts SubscriberCounts => context.Parts.Get(static _ => new SubscriberCounts());
    }
}
