<script>
  const { data } = $props()
</script>

<form method="POST" action={data.user ? '?/logout' : '?/login'}>
  <h1>Hello {data.user ?? 'stranger'}</h1>
  {#if !data.user}<input name="name" aria-label="Name" required />{/if}
  <button>{data.user ? 'Log out' : 'Log in'}</button>
</form>
