namespace Redis.Server.Engine;

/// <summary>
/// Adds the ACL state to <see cref="CommandContext"/> as an extension property. The state is created on first use, and
/// stored in the context's <c>Parts</c>.
/// </summary>
internal static class SecurityParts
{
    extension(CommandContext context)
    {
        /// <summary>
        /// Scripts and SORT check permissions while they are applied, so their log entries include the calling user's
        /// permissions. This cache holds the parsed permissions.
        /// </summary>
        public CallerCache CallerRights => context.Parts.Get(static ownerContext => new CallerCache(ownerContext));
    }
}
