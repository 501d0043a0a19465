namespace Redis.Server.Engine;

/// <summary>The ACL components attached to a <see cref="CommandContext"/>.</summary>
internal static class SecurityParts
{
    extension(CommandContext context)
    {
        /// <summary>The cache of caller permissions parsed from log entries.</summary>
        public CallerCache CallerRights => context.Parts.Get(static ownerContext => new CallerCache(ownerContext));
    }
}
